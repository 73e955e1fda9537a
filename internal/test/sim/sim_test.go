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
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/test/testkit"
)

var (
	exploreFor  = flag.Duration("sim.for", 0, "try new seeds for this long, in place of the fixed ones")
	firstSeed   = flag.Uint64("sim.from", 0, "the first of the new seeds (default: a random one)")
	onlyTheme   = flag.String("sim.theme", "", "try only the new seeds that have this theme and these features, separated by commas")
	repeatSeed  = flag.Uint64("sim.repeat", 0, "run this seed until it fails, but no longer than -sim.for")
	stopAtFirst = flag.Bool("sim.first", false, "stop at the first new seed that fails")
	failKnown   = flag.Bool("sim.known", false, "also fail for the faults of known_test.go")
	onlySeeds   = flag.String("sim.seeds", "", "run these seeds, separated by commas, in place of the fixed ones")
	showLog     = flag.Bool("sim.log", false, "print the logs of all processes with a failure")
)

// overflowSeed keeps keys in the overflow in each run. The first 32 seeds do so only in most runs.
const overflowSeed = 61

// fixedSeeds returns the seeds from 1 on, and overflowSeed. If they leave a check without its cases, mend the load.
func fixedSeeds(count uint64) (seeds []uint64) {
	for i := range count {
		seeds = append(seeds, 1+i)
	}
	return append(seeds, overflowSeed)
}

func TestClusters_WithFaults_KeepThePromises(t *testing.T) {
	seeds := fixedSeeds(testkit.Scale[uint64](32, 48))
	switch {
	case *repeatSeed != 0:
		seeds = nil
		for began := time.Now(); !t.Failed() && (*exploreFor == 0 || time.Since(began) < *exploreFor); {
			run(t, *repeatSeed)
		}
	case *exploreFor != 0:
		seeds = nil
		explore(t)
	case *onlySeeds != "":
		for text := range strings.SplitSeq(*onlySeeds, ",") {
			seed, err := strconv.ParseUint(text, 10, 64)
			if err != nil {
				t.Fatalf("-sim.seeds: %v", err)
			}
			t.Log("\n", run(t, seed).tally)
		}
		seeds = nil
	case testing.Short():
		seeds = seeds[:shortList]
	default:
		testkit.Long(t)
	}
	total, ran := tally{}, 0
	for _, seed := range seeds {
		f := run(t, seed)
		total.add(f.tally)
		if f.length > 0 {
			ran++
		}
	}
	if ran == len(seeds) && ran > shortList {
		t.Log("\n", total)
		for _, text := range total.blind() {
			t.Errorf("%s: give the load more such cases, or excuse less", text)
		}
	}
}

// shortList is how many seeds run with -short. They are too few to give each check its cases.
const shortList = 2

// run simulates one seed, and fails the test for each promise that it breaks.
func run(t *testing.T, seed uint64) *findings {
	f := newFindings(nil, newHistory()) // stays if -run leaves the seed out
	t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
		dir := t.TempDir()
		synctest.Test(t, func(t *testing.T) { f = simulate(t.Context(), planOf(seed), dir) })
		for _, o := range f.broken {
			if known := f.known(o); known != nil && !*failKnown {
				t.Logf("known fault, as with seed %d: %s: %s", known.seed, known.what, o.text)
			} else {
				t.Error(f.tell(o))
			}
		}
		for path, n := range f.history.counts {
			if strings.HasPrefix(path, "exception: ") {
				t.Logf("%s (%d times)", path, n)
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
	total := tally{}
	for seed := first; seeds == 0 || time.Since(began) < *exploreFor && ctx.Err() == nil; seed++ {
		if p := planOf(seed); slices.ContainsFunc(wanted, func(name string) bool { return p.Theme != name && !p.has(feature(name)) }) {
			if seeds == 0 && seed-first > 100_000 {
				t.Fatalf("-sim.theme %q: no seed has that: name one theme of themes_test.go, or features of plan_test.go", *onlyTheme)
			}
			continue
		}
		watchdog := time.AfterFunc(15*time.Minute, func() { // a backlog for one slot takes minutes on a busy machine
			debug.SetTraceback("all")
			panic(fmt.Sprintf("seed %d does not end: look for a goroutine that runs, or waits for a mutex", seed))
		})
		f := run(t, seed)
		watchdog.Stop()
		seeds, simulated = seeds+1, simulated+f.length
		total.add(f.tally)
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
		if t.Failed() && *stopAtFirst {
			break
		}
	}
	for _, path := range slices.Sorted(maps.Keys(counts)) {
		fmt.Printf("%8d %.150s\n", counts[path], path)
	}
	fmt.Print("\n", total, "\n")
	fmt.Printf("%d seeds from %d: %.1f simulated hours, %.1f a minute\n", seeds, first, simulated.Hours(), simulated.Hours()/time.Since(began).Minutes())
}
