package sim

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/signal"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/test/testkit"
)

var (
	exploreFor = flag.Duration("sim.for", 0, "try new seeds for this long, in place of the fixed ones")
	firstSeed  = flag.Uint64("sim.from", 0, "the first of the new seeds (default: a random one)")
	onlyTheme  = flag.String("sim.theme", "", "try only the new seeds that have this theme and these features, separated by commas")
	repeatSeed = flag.Uint64("sim.repeat", 0, "run this seed until it fails, but no longer than -sim.for")
	failKnown  = flag.Bool("sim.known", false, "also fail for the faults of known_test.go")
	showLog    = flag.Bool("sim.log", false, "print the logs of all processes with a failure")
)

// The usual seeds have each theme and each shape. List only seeds that have passed many times.
var (
	usualSeeds = []uint64{6, 12, 1, 2, 9, 19, 33, 39, 53}
	moreSeeds  = []uint64{5, 8, 11, 13, 17, 18, 21, 23, 24, 26, 27, 29, 31, 34, 36, 37, 38, 40, 41, 42}
)

func TestClusters_WithFaults_KeepThePromises(t *testing.T) {
	seeds := testkit.Scale(usualSeeds, moreSeeds)
	switch {
	case *repeatSeed != 0:
		seeds = nil
		for began := time.Now(); !t.Failed() && (*exploreFor == 0 || time.Since(began) < *exploreFor); {
			run(t, *repeatSeed)
		}
	case *exploreFor != 0:
		seeds = nil
		explore(t)
	case testing.Short():
		seeds = seeds[:2]
	}
	for _, seed := range seeds {
		run(t, seed)
	}
}

// run simulates one seed, and fails the test for each promise that it breaks.
func run(t *testing.T, seed uint64) *findings {
	f := &findings{history: newHistory()} // stays if -run leaves the seed out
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

// explore runs new seeds until its time is over or Ctrl-C, and prints how often each rare path was reached.
func explore(t *testing.T) {
	wanted := strings.FieldsFunc(*onlyTheme, func(r rune) bool { return r == ',' })
	first := *firstSeed
	if first == 0 {
		first = 1 + rand.Uint64N(1e12)
	}
	ctx, stop := signal.NotifyContext(t.Context(), os.Interrupt)
	defer stop()
	began, seeds, simulated, counts := time.Now(), 0, time.Duration(0), map[string]int{}
	for seed := first; seeds == 0 || time.Since(began) < *exploreFor && ctx.Err() == nil; seed++ {
		if p := planOf(seed); slices.ContainsFunc(wanted, func(name string) bool { return p.Theme != name && !p.has(feature(name)) }) {
			if seeds == 0 && seed-first > 100_000 {
				t.Fatalf("-sim.theme %q: no seed has that: name one theme of themes_test.go, or features of plan_test.go", *onlyTheme)
			}
			continue
		}
		watchdog := time.AfterFunc(2*time.Minute, func() {
			debug.SetTraceback("all")
			panic(fmt.Sprintf("seed %d does not end: look for a goroutine that runs, or waits for a mutex", seed))
		})
		f := run(t, seed)
		watchdog.Stop()
		seeds, simulated = seeds+1, simulated+f.length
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
	fmt.Printf("%d seeds from %d: %.1f simulated hours, %.1f a minute\n", seeds, first, simulated.Hours(), simulated.Hours()/time.Since(began).Minutes())
}
