package balance

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"reparto/internal/core/task"
)

// adoptTasks adds queued tasks as if they were taken over from a different balancer. `crashes` is how many earlier
// attempts of each task have ended in a crash.
func (r *coldRig) adoptTasks(crashes int, tasks ...*task.Task) {
	adoption := r.s.Adopt(r.now)
	for _, tk := range tasks {
		stored := task.Record{Task: *tk, State: task.Queued, Enqueued: r.now, Due: r.now, CountedLost: crashes}
		stored.Seq = r.s.tasks.nextSeq()
		for n := range crashes {
			stored.Attempts = append(stored.Attempts, task.Attempt{
				Number: n + 1, Token: uint64(n + 1), Started: r.now, Ended: r.now,
				Failure: &task.Failure{Reason: task.ReasonWorkerLost},
			})
		}
		must(r.store.Write(r.t.Context(), []task.Change{{Record: &stored, New: true}}))
		adoption.Add(r.now, []task.Record{stored})
	}
	adoption.End()
	r.settle()
}

// adoptPinned uses up memory with the given number of tasks that can't be evicted to disk. They belong to a separate
// function, "g".
func (r *coldRig) adoptPinned(count int) {
	r.s.LimitFunction(r.now, "g", task.FunctionLimits{KeyOrder: task.StrictOrder})
	var tasks []*task.Task
	for n := range count {
		tk := r.task(50_000+n, fmt.Sprint(n))
		tk.Function = "g"
		tasks = append(tasks, tk)
	}
	r.adoptTasks(0, tasks...)
}

// adoptBacklog adds two queued tasks with this priority for each of the test's keys (one key per tenant). It returns
// the ID of the last task.
func (r *coldRig) adoptBacklog(priority int) string {
	var tasks []*task.Task
	for n := range 2 * tenants {
		tk := r.task(1000*priority+n, fmt.Sprint(n%tenants))
		tk.Priority = priority
		tasks = append(tasks, tk)
	}
	r.adoptTasks(0, tasks...)
	return tasks[len(tasks)-1].ID
}

func TestOverflow_AdoptionFillsTheMemory_HigherPriorityGoesFirst(t *testing.T) {
	for _, size := range []struct{ warm, pinned int }{{64, 48}, {64, 80}, {512, 384}} {
		for _, arrival := range [][]int{{2, 4}, {5, 4, 2}} {
			t.Run(fmt.Sprint(size, arrival), func(t *testing.T) {
				r := newColdRig(t, Options{MaxWarmTasks: size.warm})
				r.adoptPinned(size.pinned)
				last := map[int]string{}
				for _, priority := range arrival {
					last[priority] = r.adoptBacklog(priority)
				}
				// The test tolerates that some tasks start ahead of a task with a higher priority, because the balancer
				// can only choose among the tasks in memory. When there are too many keys for memory, their tasks wait
				// on disk in backlogs called overflows, which are read a page at a time. So tolerate one page for each
				// overflow, plus all tasks outside the overflows.
				allowed := len(arrival) * (2*tenants + r.s.Pager.overflowPage())
				for _, sh := range r.s.Pager.overflows {
					allowed -= sh.tasks
				}
				r.join("f", 1, 0)
				r.drain()
				overtakers := slices.Index(r.started["f"], last[2]) + 1 - 2*tenants
				if overtakers > allowed || len(r.started["f"]) != len(arrival)*2*tenants {
					t.Errorf("%d tasks have started, and %d of them too early", len(r.started["f"]), overtakers)
				}
			})
		}
	}
}

func TestOverflow_HigherPriorityKeepsArriving_AgedTasksStart(t *testing.T) {
	r := newColdRig(t, Options{MaxWarmTasks: 64, Aging: time.Second})
	r.adoptPinned(48)
	r.adoptBacklog(2)
	aged := r.adoptBacklog(4)
	r.advance(time.Minute)
	r.join("f", 1, 0)
	for n := range 7 * tenants {
		later := r.task(10_000+n, fmt.Sprint(n%tenants))
		later.Priority = 2
		r.adoptTasks(0, later)
		r.answer(0, nil)
	}
	if !slices.Contains(r.started["f"], aged) {
		t.Errorf("an aged task still waits after %d others", len(r.started["f"]))
	}
}

func TestOverflow_HigherPriorityIsAtItsLimits_LowerOneStarts(t *testing.T) {
	r := newTenantRig(t, oneAnHour, arrivals["in turns"])
	r.adoptPinned(80)
	idle := r.task(9999, "newcomer")
	idle.Priority = task.Idle
	r.adoptTasks(0, idle)
	r.join("f", 1, 0)
	r.drain()
	if !slices.Contains(r.started["f"], idle.ID) {
		t.Error("the task waits beside a free slot")
	}
}

func TestOverflow_AdoptedTaskCannotBecomeCold_Starts(t *testing.T) {
	r := newTenantRig(t, oneAnHour, arrivals["in turns"])
	r.s.opt.SharedFate = true
	r.join("f", 3, 0)
	r.drain()
	suspect := r.task(9999, "newcomer")
	r.adoptTasks(crashesOfASuspect, suspect)
	if !slices.Contains(r.started["f"], suspect.ID) {
		t.Error("the task waits beside a free slot")
	}
}

func TestOverflow_TaskStaysWarm_IsNotParkedUntilItsWrite(t *testing.T) {
	for name, queue := range map[string]func(*coldRig, *task.Task){
		"it expires soon": func(r *coldRig, tk *task.Task) {
			tk.Deadline = r.now.Add(time.Second)
			must(r.s.submitAny(r.now, tk))
		},
		"its last attempt may still answer": func(r *coldRig, tk *task.Task) {
			tk.AttemptTimeout, tk.Durable.Backoff.Initial = time.Second, time.Minute
			r.enqueue(tk)
			r.advance(5 * time.Second)
			r.now = r.now.Add(2 * time.Minute)
			r.s.Tick(r.now)
		},
	} {
		r := newTenantRig(t, oneAnHour, arrivals["in turns"])
		r.join("f", 3, 0)
		r.drain()
		tk := r.task(9999, "newcomer")
		queue(r, tk)
		if r.s.tasks.byID[tk.ID].parked() {
			t.Errorf("%s: the task is parked", name)
		}
	}
}
