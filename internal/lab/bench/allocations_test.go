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

// spareBytes is the share by which a task may exceed the recorded bytes.
const spareBytes = 0.05

// workload is a kind of task whose allocations are recorded.
type workload struct {
	client, worker string  // their kinds
	tasks          int     // in a round
	spareObjects   float64 // beyond the recorded ones; a run needs more, since timers fire while it lasts
}

var workloads = map[string]workload{
	"submitted": {client: "sdk", worker: "sdk", tasks: 500, spareObjects: 0.7},
	"durable":   {client: "enqueue-and-wait", worker: "sdk", tasks: 500, spareObjects: 0.7},
	"ten-step":  {client: "run", worker: "steps", tasks: 100, spareObjects: 25},
}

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
	for name, w := range workloads {
		limits := recorded[name]
		if *rewrite {
			limits = nil
		}
		now := w.leastAllocations(t, limits)
		t.Logf("a %s task: %+v", name, now)
		for _, program := range w.exceeding(now, limits) {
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
func (w workload) exceeding(now, limits map[string]allocated) (programs []string) {
	for program, a := range now {
		if limit := limits[program]; a.Objects > limit.Objects+w.spareObjects || a.Bytes > limit.Bytes*(1+spareBytes) {
			programs = append(programs, program)
		}
	}
	return programs
}

// leastAllocations returns what a task allocates in each program. Timers and growing tables only
// add to that, so it is the least of some rounds. They end early once all are within the limits.
func (w workload) leastAllocations(t *testing.T, limits map[string]allocated) map[string]allocated {
	t.Helper()
	const rounds = 8
	tasks := w.tasks
	h := startHouse(t, "balancer", w.worker, 1, "")
	least := map[string]allocated{}
	for round := 0; round < rounds && (round == 0 || len(w.exceeding(least, limits)) > 0); round++ {
		// Each round has a new client, which adds a buffer of 64 KiB to gRPC's pool at some task. So the rounds
		// measure different parts of its life.
		warmup := 50 + round*tasks
		balancer, worker := h.broker.allocated(), h.workers[0].allocated()
		s := h.measure(t, config{Kind: w.client, InFlight: 1, Tasks: tasks, WarmupTasks: warmup})
		for program, a := range map[string]allocated{
			"client":   s.Allocated.per(float64(tasks)),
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
