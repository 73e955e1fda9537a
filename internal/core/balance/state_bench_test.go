package balance

import (
	"fmt"
	"testing"
	"time"

	"reparto/internal/core/task"
)

// cycle drives a State in a steady state: each step submits a task, answers the oldest
// assignment, and takes the effects.
type cycle struct {
	s        *State
	now      time.Time
	tasks    []task.Task
	next     int
	running  []answer // a ring buffer that begins with the oldest
	first, n int
}

type answer struct {
	ses *Session
	res Result
}

// newCycle returns a cycle with so many sessions, slots per session and functions, of
// which each session offers as many as it may. inFlight tasks run or wait all the time.
func newCycle(tb testing.TB, sessions, slots, functions, inFlight int) *cycle {
	c := &cycle{
		s:       New(Options{MaxFunctionQueuedBytes: 1 << 40, MaxBytes: 1 << 40, MaxFunctionQueuedTasks: 1 << 30}),
		now:     start,
		tasks:   make([]task.Task, 2*inFlight+64),
		running: make([]answer, 2*sessions*slots+1),
	}
	names := make([]string, functions)
	for i := range names {
		names[i] = fmt.Sprintf("f%d", i)
	}
	// Functions beyond what one session may offer are spread over the sessions.
	each := min(functions, task.MaxWorkerFuncs)
	for i := range sessions {
		offers := make([]string, each)
		for k := range offers {
			offers[k] = names[(i*each+k)%functions]
		}
		c.s.Join(c.now, Registration{WorkerID: fmt.Sprintf("w%d", i), Functions: offers, Slots: slots})
	}
	c.s.Take()
	for i := range c.tasks {
		c.tasks[i] = task.Task{
			ID: fmt.Sprintf("t%d", i), Function: names[i%functions], Payload: []byte("1,2,3,4,5"),
			MaxAttempts: 3,
		}
	}
	for range inFlight {
		c.submit(tb)
	}
	return c
}

func (c *cycle) submit(tb testing.TB) {
	for {
		t := &c.tasks[c.next]
		c.next = (c.next + 1) % len(c.tasks)
		t.Deadline = c.now.Add(time.Hour)
		if _, _, err := c.s.Submit(c.now, t); err == nil {
			break
		} else if err != ErrIDConflict { // the task that had this ID before still waits
			tb.Fatal(err)
		}
	}
	c.take()
}

func (c *cycle) take() {
	for _, e := range c.s.Take() {
		if e.Kind == Assign {
			c.running[(c.first+c.n)%len(c.running)] = answer{e.Session, Result{TaskID: e.TaskID, Attempt: e.Attempt, Token: e.Token}}
			c.n++
		}
	}
}

// step submits one task and answers another.
func (c *cycle) step(tb testing.TB) {
	c.submit(tb)
	a := &c.running[c.first]
	c.first = (c.first + 1) % len(c.running)
	c.n--
	c.s.Result(c.now, a.ses, &a.res)
	c.take()
	c.now = c.now.Add(time.Microsecond)
}

// BenchmarkCycle measures a task from submission to outcome, in time, bytes and
// allocations.
func BenchmarkCycle(b *testing.B) {
	for _, sessions := range []int{1, 3, 1000, 10_000} {
		for _, waiting := range []int{0, 10, 1000, 100_000} {
			b.Run(fmt.Sprintf("sessions=%d/waiting=%d", sessions, waiting), func(b *testing.B) {
				const slots = 4
				run(b, newCycle(b, sessions, slots, 1, sessions*slots/2+waiting))
			})
		}
	}
}

// BenchmarkFunctions is BenchmarkCycle with tasks for many functions; each session
// offers as many of them as it may.
func BenchmarkFunctions(b *testing.B) {
	for _, functions := range []int{10, 256, 1000, 100_000} {
		for _, sessions := range []int{1000, 10_000} {
			if functions > sessions*task.MaxWorkerFuncs || sessions*min(functions, task.MaxWorkerFuncs) > 1_000_000 {
				continue // no session would offer some of them, or the tables would fill the memory
			}
			b.Run(fmt.Sprintf("functions=%d/sessions=%d", functions, sessions), func(b *testing.B) {
				run(b, newCycle(b, sessions, 4, functions, sessions*2))
			})
		}
	}
}

// BenchmarkBalance is BenchmarkCycle under each policy, with two keys for each session, and half of the slots in use.
func BenchmarkBalance(b *testing.B) {
	for _, sessions := range []int{4, 100, 1000} {
		for policy, name := range []string{"round-robin", "least-busy", "by-key"} {
			b.Run(fmt.Sprintf("sessions=%d/%s", sessions, name), func(b *testing.B) {
				run(b, newKeyedCycle(b, sessions, task.FunctionLimits{Balance: task.Balance(policy)}))
			})
		}
	}
}

func newKeyedCycle(tb testing.TB, sessions int, l task.FunctionLimits) *cycle {
	c := newCycle(tb, sessions, 8, 1, sessions*4)
	c.s.LimitFunction(c.now, "f0", l)
	c.tasks = c.tasks[:sessions*8]
	for i := range c.tasks {
		c.tasks[i].Key = fmt.Sprint("chat-", i%(sessions*2)) // each stays in use, since a new key allocates
	}
	return c
}

func run(b *testing.B, c *cycle) {
	b.ReportAllocs()
	for b.Loop() {
		c.step(b)
	}
}

// BenchmarkJoinLeave measures a session that joins and leaves among many others.
func BenchmarkJoinLeave(b *testing.B) {
	for _, sessions := range []int{1, 1000, 10_000} {
		b.Run(fmt.Sprint("sessions=", sessions), func(b *testing.B) {
			c := newCycle(b, sessions, 4, 10, sessions)
			r := Registration{WorkerID: "extra", Functions: []string{"f0", "f1", "f2"}, Slots: 4}
			b.ReportAllocs()
			for b.Loop() {
				c.s.Leave(c.now, disconnected(c.now, c.s.Join(c.now, r)))
				c.s.Take()
			}
		})
	}
}

// A cycle does not allocate once the tables have grown to size: only the code that
// receives a task allocates memory for it.
func TestCycle_TablesAtFullSize_DoesNotAllocate(t *testing.T) {
	for name, c := range map[string]*cycle{
		"slots are free": newCycle(t, 100, 4, 1, 200),
		"tasks wait":     newCycle(t, 100, 4, 1, 1000),
		"many functions": newCycle(t, 100, 4, 50, 200),
		"least-busy":     newKeyedCycle(t, 100, task.FunctionLimits{Balance: task.LeastBusy, MaxWait: time.Second}),
		"by-key":         newKeyedCycle(t, 100, task.FunctionLimits{Balance: task.ByKey}),
	} {
		for range 5000 { // grow
			c.step(t)
		}
		if n := testing.AllocsPerRun(5000, func() { c.step(t) }); n != 0 {
			t.Errorf("%s: %v allocations per task, want 0", name, n)
		}
		if err := c.s.Check(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// BenchmarkFunctionsPage measures how long one page of a listing holds the lock.
func BenchmarkFunctionsPage(b *testing.B) {
	s := New(Options{})
	for i := range 100_000 {
		if _, _, err := s.Submit(start, &task.Task{ID: fmt.Sprint(i), Function: fmt.Sprint("f", i), Deadline: start.Add(time.Hour), MaxAttempts: 1}); err != nil {
			b.Fatal(err)
		}
	}
	after := ""
	for b.Loop() {
		page := s.Functions(start, after, 100)
		if after = ""; len(page) == 100 {
			after = page[99].Name
		}
	}
}
