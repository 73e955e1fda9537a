package balance

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"testing"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/test/testkit"
)

var (
	seedFlag      = flag.Uint64("seed", 0, "run the simulation with this seed alone")
	schedulesFlag = flag.Int("schedules", 0, "how many schedules the simulation runs; 0 takes the default")
)

// TestSimulation_RandomSteps_KeepsInvariants runs thousands of random schedules of facts against the model, which
// compute independently what State must do.
func TestSimulation_RandomSteps_KeepsInvariants(t *testing.T) {
	if *seedFlag != 0 {
		simulate(t, *seedFlag)
		return
	}
	n, first := cmp.Or(*schedulesFlag, testkit.Scale(300, 3000)), testkit.Scale[uint64](1, 1001)
	for i := range n {
		simulate(t, first+uint64(i))
	}
}

func simulate(t *testing.T, seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 7))
	defer func() {
		if p := recover(); p != nil {
			t.Fatalf("panic: %v\n%s\nagain: go test ./internal/core/balance -run TestSimulation_RandomSteps_KeepsInvariants -seed %d", p, debug.Stack(), seed)
		}
	}()
	if report := newSchedule(rng.IntN).run(20 + rng.IntN(150)); report != "" {
		t.Fatalf("%s\nagain: go test ./internal/core/balance -run TestSimulation_RandomSteps_KeepsInvariants -seed %d", report, seed)
	}
}

// TestRing_RandomFacts_FreeSessionsGetEqualShares: the numbers of tasks differ by at
// most one among sessions that are free all along, whatever other sessions do.
func TestRing_RandomFacts_FreeSessionsGetEqualShares(t *testing.T) {
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 3))
		s, now := New(Options{}), time.Unix(1, 0)
		steady := map[*Session]int{}
		for i := range 2 + rng.IntN(20) {
			steady[s.Join(now, Registration{WorkerID: fmt.Sprint("steady", i), Functions: []string{"f"}, Slots: task.MaxSlots})] = 0
		}
		var others []*Session
		for i := range 500 {
			switch rng.IntN(6) {
			case 0:
				others = append(others, s.Join(now, Registration{WorkerID: fmt.Sprint("other", i), Functions: []string{"f"}, Slots: 1 + rng.IntN(2)}))
			case 1:
				if len(others) > 0 {
					k := rng.IntN(len(others))
					s.Leave(now, disconnected(now, others[k]))
					others = slices.Delete(others, k, k+1)
				}
			}
			if _, _, err := s.Submit(now, &task.Task{ID: fmt.Sprint(i), Function: "f", Deadline: now.Add(time.Hour), MaxAttempts: 1}); err != nil {
				t.Fatal(err)
			}
			for _, e := range s.Take() {
				if _, ok := steady[e.Session]; ok && e.Kind == Assign {
					steady[e.Session]++
				}
			}
			least, most := 1<<30, 0
			for _, n := range steady {
				least, most = min(least, n), max(most, n)
			}
			if most-least > 1 {
				t.Fatalf("seed %d, task %d: one session had %d tasks and another %d", seed, i, least, most)
			}
		}
	}
}
