package balance

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
	"time"

	"reparto/internal/core/task"
)

// shape is the size of a state in each dimension.
type shape struct {
	sessions, slots int
	functions       int  // with tasks
	offers          int  // functions that each session offers
	inFlight        int  // tasks that run or wait
	orphans         int  // additional functions with a waiting task and no session
	mixed           bool // no two tasks have the same time limit
	keys            int  // the tasks have so many keys
	limited         bool // the keys have a rate, and a limit of one running task
}

// growth is a dimension in which a state grows while all others stay the same.
type growth struct {
	name  string
	sizes []int
	shape func(n int) shape
}

var decades = []int{10, 1000, 100_000}

var growths = []growth{
	// n functions: every session is busy and offers 10 of them; 100,000 tasks wait.
	{"functions", decades, func(n int) shape {
		return shape{sessions: 10_000, slots: 1, functions: n, offers: 10, inFlight: 110_000}
	}},
	// n functions without a session, each with a waiting task.
	{"orphans", decades, func(n int) shape {
		return shape{sessions: 3, slots: 4, functions: 1, offers: 1, inFlight: 22, orphans: n}
	}},
	// n sessions run 10 tasks.
	{"sessions", decades, func(n int) shape {
		return shape{sessions: n, slots: 4, functions: 1, offers: 1, inFlight: 10}
	}},
	// n tasks wait for 3 busy sessions.
	{"tasks", decades, func(n int) shape {
		return shape{sessions: 3, slots: 4, functions: 1, offers: 1, inFlight: 12 + n}
	}},
	// The same, but no two tasks have the same time limit.
	{"deadlines", decades, func(n int) shape {
		return shape{sessions: 3, slots: 4, functions: 1, offers: 1, inFlight: 12 + n, mixed: true}
	}},
	// n keys with 3 tasks each wait for 2 busy sessions.
	{"keys", decades, func(n int) shape {
		return shape{sessions: 2, slots: 2, functions: 1, offers: 1, inFlight: 3 * n, keys: n}
	}},
	// The same, but each task takes a token and brings its key to its limit.
	{"limited-keys", decades, func(n int) shape {
		return shape{sessions: 2, slots: 2, functions: 1, offers: 1, inFlight: 3 * n, keys: n, limited: true}
	}},
	// 1,000 tasks wait for 3 busy sessions, each of which offers n functions.
	{"offers", []int{1, 16, 256}, func(n int) shape {
		return shape{sessions: 3, slots: 4, functions: n, offers: n, inFlight: 1012}
	}},
	// The same without waiting tasks; one task makes a session busy.
	{"idle-offers", []int{1, 16, 256}, func(n int) shape {
		return shape{sessions: 3, slots: 1, functions: n, offers: n, inFlight: 2}
	}},
}

// grownCycle is a cycle in a state of the given shape.
type grownCycle struct {
	cycle
	timeout func() time.Duration
}

func newGrown(tb testing.TB, sh shape) *grownCycle {
	g := &grownCycle{timeout: func() time.Duration { return time.Hour }}
	g.cycle = cycle{
		s: New(Options{
			MaxFunctionQueuedBytes: 1 << 40, MaxBytes: 1 << 40, MaxFunctionQueuedTasks: 1 << 30, MaxQueuedTasks: 1 << 30}),
		now:     start,
		tasks:   make([]task.Task, cmp.Or(sh.keys, 2*sh.inFlight+64)),
		running: make([]answer, 2*sh.sessions*sh.slots+1),
	}
	names := make([]string, sh.functions)
	for i := range names {
		names[i] = fmt.Sprintf("f%d", i)
	}
	for i := range sh.sessions {
		offers := make([]string, sh.offers)
		for k := range offers {
			offers[k] = names[(i*sh.offers+k)%len(names)]
		}
		g.s.Join(g.now, Registration{WorkerID: fmt.Sprintf("w%d", i), Functions: offers, Slots: sh.slots})
	}
	for i := range sh.orphans {
		t := &task.Task{ID: fmt.Sprintf("o%d", i), Function: fmt.Sprintf("orphan%d", i), MaxAttempts: 3, Deadline: g.now.Add(24 * time.Hour)}
		if _, _, err := g.s.Submit(g.now, t); err != nil {
			tb.Fatal(err)
		}
	}
	g.s.Take()
	for i := range g.tasks {
		g.tasks[i] = task.Task{
			ID: fmt.Sprintf("t%d", i), Function: names[i%len(names)], Payload: []byte("1,2,3,4,5"), MaxAttempts: 3}
	}
	for i := range sh.keys {
		g.tasks[i].Key = fmt.Sprint("k", i)
	}
	if sh.limited {
		g.s.LimitFunction(g.now, names[0], task.FunctionLimits{KeyMaxRunning: 1, KeyRate: task.Rate{Count: task.MaxLimit, Per: time.Second}})
	}
	if sh.mixed {
		chance := rand.New(rand.NewPCG(1, 2))
		g.timeout = func() time.Duration { return time.Minute + time.Duration(chance.Int64N(int64(time.Hour))) }
	}
	for range sh.inFlight {
		g.submit(tb)
	}
	return g
}

func (g *grownCycle) submit(tb testing.TB) {
	for {
		t := &g.tasks[g.next]
		g.next = (g.next + 1) % len(g.tasks)
		t.Deadline = g.now.Add(g.timeout())
		if _, _, err := g.s.Submit(g.now, t); err == nil {
			break
		} else if err != ErrIDConflict { // the task that had this ID before still waits
			tb.Fatal(err)
		}
	}
	g.take()
}

// step submits one task and answers another.
func (g *grownCycle) step(tb testing.TB) {
	g.submit(tb)
	a := &g.running[g.first]
	g.first = (g.first + 1) % len(g.running)
	g.n--
	g.s.Result(g.now, a.ses, &a.res)
	g.take()
	g.now = g.now.Add(time.Microsecond)
}

// BenchmarkGrowth measures a task from submission to outcome while one dimension grows
// and all others stay the same.
func BenchmarkGrowth(b *testing.B) {
	for _, g := range growths {
		for _, n := range g.sizes {
			b.Run(fmt.Sprintf("%s=%d", g.name, n), func(b *testing.B) {
				c := newGrown(b, g.shape(n))
				for range max(len(c.tasks), len(c.s.sessions.all)) { // the tables grow to size
					c.step(b)
				}
				var before, after runtime.MemStats
				runtime.GC() // garbage from filling the tables
				runtime.ReadMemStats(&before)
				b.ReportAllocs()
				for b.Loop() {
					c.step(b)
				}
				runtime.ReadMemStats(&after)
				b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N), "ns/task")
				b.ReportMetric(float64(after.Mallocs-before.Mallocs)/float64(b.N), "allocs/task")
			})
		}
	}
}
