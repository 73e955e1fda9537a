package sim

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/signal"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/test/testkit"
)

var (
	firstSeed  = flag.Uint64("sim.seed", 0, "the seed of TestRepeat, and the first of TestExplore (default: a random one)")
	exploreFor = flag.Duration("sim.for", 0, "how long TestExplore and TestRepeat go on")
	onlyTheme  = flag.String("sim.theme", "", "the theme whose seeds TestExplore tries (default: all seeds)")
	failKnown  = flag.Bool("sim.known", false, "also fail for the faults of known_test.go")
	showLog    = flag.Bool("sim.log", false, "print the logs of all processes with a failure")
)

// run simulates one seed, and fails the test for each promise that it breaks.
func run(t *testing.T, seed uint64) (f *findings) {
	t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
		dir := t.TempDir()
		synctest.Test(t, func(t *testing.T) { f = simulate(t.Context(), planOf(seed), dir) })
		for _, o := range f.broken {
			if known := f.known(o); known != nil && !*failKnown {
				t.Logf("known fault: %s: %s", known.what, o.text)
			} else {
				t.Error(f.tell(o))
			}
		}
		if t.Failed() && *showLog {
			t.Log("\n" + strings.Join(f.history.log, "\n"))
		}
	})
	return f
}

// The usual seeds have each theme and each shape. List only seeds that have passed many times.
var (
	usualSeeds = []uint64{6, 14, 1, 4, 9, 15, 19, 39}
	moreSeeds  = []uint64{5, 8, 11, 13, 17, 18, 21, 23, 24, 26, 27, 29, 31, 34, 36, 37, 38, 40, 41, 42}
)

func TestFixedSeeds(t *testing.T) {
	seeds := testkit.Scale(usualSeeds, moreSeeds)
	if testing.Short() {
		seeds = seeds[:2]
	}
	for _, seed := range seeds {
		if f := run(t, seed); f != nil && !f.settled {
			t.Errorf("seed %d has not come to its end", seed)
		}
	}
}

func TestExplore(t *testing.T) {
	if *exploreFor == 0 {
		t.Skip("it tries new seeds: run make sim")
	}
	seed := *firstSeed
	if seed == 0 {
		seed = rand.Uint64N(1e12)
	}
	if *onlyTheme != "" && !slices.ContainsFunc(themes, func(o theme) bool { return o.name == *onlyTheme }) {
		t.Fatalf("-sim.theme %q: name one of themes_test.go", *onlyTheme)
	}
	next := seed
	began, seeds, simulated, counts := time.Now(), 0, time.Duration(0), map[string]int{}
	ctx, stop := signal.NotifyContext(t.Context(), os.Interrupt)
	defer stop()
	for ; seeds == 0 || time.Since(began) < *exploreFor && ctx.Err() == nil; seeds++ {
		for *onlyTheme != "" && planOf(next).Theme != *onlyTheme {
			next++
		}
		f := run(t, next)
		next++
		simulated += f.length
		for path, n := range f.history.counts {
			counts[path] += n
		}
		for _, o := range f.broken {
			if known := f.known(o); known != nil {
				counts["KNOWN: "+known.what]++
			} else {
				counts["BROKEN: "+string(o.promise)]++
			}
		}
	}
	for _, path := range slices.Sorted(maps.Keys(counts)) {
		fmt.Printf("%8d %.150s\n", counts[path], path)
	}
	fmt.Printf("%d seeds from %d: %.1f simulated hours, %.1f a minute\n", seeds, seed, simulated.Hours(), simulated.Hours()/time.Since(began).Minutes())
}

func TestRepeat(t *testing.T) {
	if *firstSeed == 0 {
		t.Skip("it repeats the seed of -sim.seed")
	}
	for began := time.Now(); !t.Failed() && (*exploreFor == 0 || time.Since(began) < *exploreFor); {
		run(t, *firstSeed)
	}
}
