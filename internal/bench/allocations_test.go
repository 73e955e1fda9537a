//go:build !race

package bench

import (
	"encoding/json"
	"flag"
	"io"
	"math"
	"os"
	"testing"

	"reparto/internal/test/testkit"
)

var rewrite = flag.Bool("rewrite", false, "record what tasks allocate now in "+allocationsFile)

const allocationsFile = "testdata/allocations.json"

// What a task may allocate beyond the recorded values. One more object is too much.
const (
	spareObjects = 0.7
	spareBytes   = 0.05 // as a share
)

// TestAllocations_PlainTask_DoNotRise keeps new features from taxing the tasks that don't use them.
// Tasks go one at a time, since the load of the machine would decide how many share a frame.
func TestAllocations_PlainTask_DoNotRise(t *testing.T) {
	testkit.Long(t)
	var recorded map[string]map[string]allocated
	text, err := os.ReadFile(allocationsFile)
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(text, &recorded); err != nil {
		t.Fatal(err)
	}
	t.Setenv("GOGC", "off") // a collection empties the pools
	t.Setenv("GOMAXPROCS", "1")
	for name, kind := range map[string]string{"submitted": "sdk", "durable": "enqueue-and-wait"} {
		limits := recorded[name]
		if *rewrite {
			limits = nil
		}
		now := leastAllocations(t, kind, limits)
		t.Logf("a %s task: %+v", name, now)
		for _, program := range exceeding(now, limits) {
			if !*rewrite {
				t.Errorf("a %s task allocates %+v in the %s, and %+v are recorded: remove the new allocations, or run the test with -rewrite and say why",
					name, now[program], program, limits[program])
			}
		}
		recorded[name] = now
	}
	if *rewrite {
		text, _ := json.MarshalIndent(recorded, "", "  ")
		if err := os.WriteFile(allocationsFile, append(text, '\n'), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// exceeding returns the programs that allocate more than their limits.
func exceeding(now, limits map[string]allocated) (programs []string) {
	for program, a := range now {
		if limit := limits[program]; a.Objects > limit.Objects+spareObjects || a.Bytes > limit.Bytes*(1+spareBytes) {
			programs = append(programs, program)
		}
	}
	return programs
}

// leastAllocations returns what a task allocates in each program. Timers and growing tables only
// add to that, so it is the least of some rounds. They end early once all are within the limits.
func leastAllocations(t *testing.T, kind string, limits map[string]allocated) map[string]allocated {
	t.Helper()
	const tasks, rounds = 500, 8
	h := startHouse(t, "balancer", "sdk", 1, "")
	least := map[string]allocated{}
	for round := 0; round < rounds && (round == 0 || len(exceeding(least, limits)) > 0); round++ {
		// Each round has a new client, which adds a buffer of 64 KiB to gRPC's pool at some task. So the rounds
		// measure different parts of its life.
		warmup := 50 + round*tasks
		balancer, worker := h.broker.allocated(), h.workers[0].allocated()
		s := h.measure(t, config{Kind: kind, InFlight: 1, Tasks: tasks, WarmupTasks: warmup})
		for program, a := range map[string]allocated{
			"client":   s.Allocated.per(tasks),
			"balancer": h.broker.allocated().since(balancer).per(float64(warmup + tasks)),
			"worker":   h.workers[0].allocated().since(worker).per(float64(warmup + tasks)),
		} {
			if before, ok := least[program]; ok {
				a = allocated{min(a.Objects, before.Objects), min(a.Bytes, before.Bytes)}
			}
			least[program] = a
		}
	}
	return least
}

// allocated returns what the child has allocated since its start.
func (p *process) allocated() (a allocated) {
	p.t.Helper()
	if _, err := io.WriteString(p.in, "allocated\n"); err != nil {
		p.t.Fatal(err)
	}
	p.expect("allocated", &a)
	return a
}

// per returns the share of one task, rounded.
func (a allocated) per(tasks float64) allocated {
	return allocated{math.Round(10*a.Objects/tasks) / 10, math.Round(a.Bytes / tasks)}
}
