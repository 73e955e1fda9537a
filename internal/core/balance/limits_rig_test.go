package balance

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"reparto/internal/core/balance/clock"
	"reparto/internal/core/task"
)

// rig runs the function f in simulated time. The ID of a task is its key, a slash and a number.
type rig struct {
	t   *testing.T
	s   *State
	now time.Time
	// takes returns how long an attempt takes; nil: until the test answers it.
	takes func() time.Duration
	// late returns how late a Tick is; nil: not at all.
	late      func() time.Duration
	unchecked bool // Check is too slow for long queues

	tasks    int
	started  []attempt // all so far
	running  []attempt // those without an answer
	outcomes map[string]task.Outcome
}

type attempt struct {
	Claim
	ses        *Session
	key        string
	began, end time.Time
}

func newRig(t *testing.T, o Options, l task.FunctionLimits) *rig {
	r := &rig{t: t, s: New(o), now: start, outcomes: map[string]task.Outcome{}}
	r.limit(l)
	return r
}

func (r *rig) limit(l task.FunctionLimits) {
	if err := l.Check(); err != nil {
		r.t.Fatal(err)
	}
	r.s.LimitFunction(r.now, "f", l)
	r.settle()
}

func (r *rig) join(id string, slots int, running ...Claim) *Session {
	defer r.settle()
	return r.s.Join(r.now, Registration{WorkerID: id, Functions: []string{"f"}, Slots: slots, Running: running})
}

// try submits a task after the given changes.
func (r *rig) try(key string, changes ...func(*task.Task)) (id string, err error) {
	r.tasks++
	t := &task.Task{ID: fmt.Sprint(key, "/", r.tasks), Key: key, Function: "f", Deadline: r.now.Add(time.Hour), MaxAttempts: 3}
	for _, change := range changes {
		change(t)
	}
	_, err = r.s.submitAny(r.now, t)
	r.settle()
	return t.ID, err
}

// submit submits n tasks, which must be accepted, and returns the ID of the last one.
func (r *rig) submit(key string, n int, changes ...func(*task.Task)) (id string) {
	r.t.Helper()
	for range n {
		var err error
		if id, err = r.try(key, changes...); err != nil {
			r.t.Fatalf("%s: %v", id, err)
		}
	}
	return id
}

// refused submits a task that must be refused, and returns when to try again.
func (r *rig) refused(key, reason string, changes ...func(*task.Task)) time.Duration {
	r.t.Helper()
	id, err := r.try(key, changes...)
	e, ok := errors.AsType[*LimitError](err)
	if !ok || e.Reason != reason {
		r.t.Fatalf("%s: %v, want %s", id, err, reason)
	}
	return e.RetryAfter
}

func enqueued(t *task.Task) { t.Durable = &task.Durable{TTL: time.Hour, Retention: time.Hour} }

func ownedBy(owner string) func(*task.Task) { return func(t *task.Task) { t.Owner = owner } }

func (r *rig) within(d time.Duration) func(*task.Task) {
	return func(t *task.Task) { t.Deadline = r.now.Add(d) }
}

func (r *rig) delayed(d time.Duration) func(*task.Task) {
	return func(t *task.Task) { enqueued(t); t.Durable.RunAt = r.now.Add(d) }
}

func always(d time.Duration) func() time.Duration { return func() time.Duration { return d } }

func (r *rig) write() {
	r.s.Writes.Changes(nil)
	r.s.Writes.Written(r.now)
	r.settle()
}

func (r *rig) settle() {
	for _, e := range r.s.Take() {
		switch e.Kind {
		case Assign:
			a := attempt{Claim: Claim{TaskID: e.TaskID, Attempt: e.Attempt, Token: e.Token}, ses: e.Session, began: r.now}
			if a.key, _, _ = strings.Cut(e.TaskID, "/"); r.takes != nil {
				a.end = r.now.Add(r.takes())
			}
			r.started, r.running = append(r.started, a), append(r.running, a)
		case Finish:
			r.outcomes[e.TaskID] = e.Outcome
		}
	}
	if r.unchecked {
		return
	}
	if err := r.s.Check(); err != nil {
		r.t.Fatal(err)
	}
}

// answer ends the i-th running attempt.
func (r *rig) answer(i int, f *task.Failure) {
	a := r.running[i]
	r.running = slices.Delete(r.running, i, i+1)
	r.s.Result(r.now, a.ses, &Result{TaskID: a.TaskID, Attempt: a.Attempt, Token: a.Token, Failure: f})
	r.settle()
}

// pass lets time pass. It calls Tick only when the State asks for it.
func (r *rig) pass(d time.Duration) {
	for end := r.now.Add(d); ; {
		next, ok := r.s.NextDeadline()
		if r.late != nil {
			next = next.Add(r.late())
		}
		first := -1
		for i := range r.running {
			if at := r.running[i].end; !at.IsZero() && (!ok || at.Before(next)) {
				next, first, ok = at, i, true
			}
		}
		if !ok || next.After(end) {
			r.now = end
			return
		}
		if r.now = clock.Later(r.now, next); first >= 0 {
			r.answer(first, nil)
		} else {
			r.s.Tick(r.now)
			r.settle()
		}
	}
}

// wantStarted checks the keys of all attempts so far.
func (r *rig) wantStarted(want string) {
	r.t.Helper()
	var keys []string
	for _, a := range r.started {
		keys = append(keys, a.key)
	}
	if got := strings.Join(keys, " "); got != want {
		r.t.Fatalf("tasks of the keys %q have started, want %q", got, want)
	}
}

// starts returns when the attempts of keys with a prefix began.
func (r *rig) starts(prefix string) (all []time.Time) {
	for _, a := range r.started {
		if strings.HasPrefix(a.key, prefix) {
			all = append(all, a.began)
		}
	}
	return all
}

func randomKey(rng *rand.Rand) string { return [...]string{"", "a", "a", "b", "c", "d"}[rng.IntN(6)] }

// randomLimits returns limits that the simulations reach often.
func randomLimits(rng *rand.Rand) (l task.FunctionLimits) {
	rate := func() task.Rate {
		if rng.IntN(3) > 0 {
			return task.Rate{}
		}
		return task.Rate{Count: 20 + rng.IntN(100), Per: time.Second, Burst: rng.IntN(3)}
	}
	if rng.IntN(8) == 0 {
		return l
	}
	l = task.FunctionLimits{
		MaxRunning: rng.IntN(2) * rng.IntN(5), KeyMaxRunning: rng.IntN(3), Rate: rate(), KeyRate: rate(),
		Weights: []task.KeyWeight{{Pattern: "a*", Weight: 1 + rng.IntN(4)}}, OnLimit: task.OnLimit(rng.IntN(4) % 3), Admit: task.Admit(rng.IntN(2)),
	}
	if rng.IntN(3) == 0 {
		l.KeyMaxRunningFor, l.KeyRateFor = []task.KeyMaxRunning{{Pattern: "a*", MaxRunning: rng.IntN(4)}}, []task.KeyRate{{Pattern: "b", Rate: rate()}}
	}
	l.Balance = task.Balance(rng.IntN(3))
	if rng.IntN(4) == 0 {
		l.MaxWait = time.Duration(1+rng.IntN(200)) * time.Millisecond
	}
	return l
}

// withRandomLines returns the limits with a key order, a debounce or neither.
func withRandomLines(rng *rand.Rand, l task.FunctionLimits) task.FunctionLimits {
	switch n := rng.IntN(3); {
	case l.OnLimit == task.KeepLatest:
	case n == 0:
		l.KeyOrder = task.StrictOrder
	case n == 1:
		l.KeyDebounce = time.Duration(1+rng.IntN(30)) * time.Millisecond
	}
	return l
}
