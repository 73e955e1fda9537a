package balance

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"reparto/internal/core/balance/measure"
	"reparto/internal/core/task"
)

// model computes independently what State must do, with plain lists: no ring, no heap,
// no links, and no access to State's fields. Each fact is first applied to the model,
// which determines the outcomes and cancellations that must follow; then observe
// compares them with the effects.
type model struct {
	opt      Options
	now      time.Time
	draining bool
	rules    modelRules
	settings modelSettings

	jobs    []*job            // without an outcome, in order of acceptance
	ids     map[string]*job   // the same jobs, and the kept ones
	kept    []*job            // oldest first
	waiting map[string][]*job // by function, in any order
	// By function and waiting owner: the turns of each other owner since its last one.
	turnsSince map[string]map[string]map[string]int
	sessions   []*modelSession // with a session
	// By function: limit is the smallest limit of its sessions; waitUntil is until when
	// tasks wait that no session accepts.
	limit     map[string]int
	waitUntil map[string]time.Time
	facts     int // number of facts so far

	wantOutcomes map[Ref]task.Outcome
	wantCancels  map[slotKey]string // reasons
	wantReplaced *Session           // must get Replaced

	seenTokens map[uint64]bool             // every token ever given
	taskCounts map[string]map[*Session]int // by function: tasks of the sessions that have been free all along
	done       map[*Session]int64          // answers, by session
	totals     map[string]*measure.Totals  // by function in use
	functions  map[string]*function        // those of the State, only to see which dead pools it keeps
	known      []assignmentRef             // the latest tokens
}

type slotKey struct {
	ses   *Session
	token uint64
}

type assignmentRef struct {
	ses     *Session
	taskID  string
	token   uint64
	attempt int
}

type job struct {
	t              task.Task
	ref            Ref
	accepted       time.Time
	state          task.State
	attempt        int
	failed         int
	lost           int
	keepsPlace     bool      // when it is queued again, it regains its old place
	place          time.Time // its place in the queue: when it was submitted, or last retried after a failure
	retried        bool      // after a failure
	losses         int       // since a worker last reported a failure; a suspect from 2 on
	lostAt         time.Time // when the first, or the last that counted, was noticed
	returned       int       // how often a worker returned it unfinished
	awaited        string    // the disconnected worker that may reclaim it; empty: none
	cleared        bool      // it has outlived its trial
	trial          time.Duration
	awaitedAttempt *past // the attempt that the awaited worker has
	runAt          time.Time
	since          time.Time // when the current attempt began
	current        *occupiedSlot
	late           []*occupiedSlot
	past           map[uint64]*past
	fact           int // since which it waits
	outcome        task.Outcome
	bytes          int
	keptUntil      time.Time
}

type past struct {
	attempt       int
	worker        string
	lost, counted bool
	shared        bool // several tasks may have caused the loss
	blamed        bool // counted in job.losses
	spared        bool // another job was blamed
	began, heard  time.Time
	noticed       time.Time
}

func newModel(s *State, now time.Time) *model {
	return &model{
		functions: s.functions,
		rules:     newModelRules(), settings: newModelSettings(),
		opt: s.Options(), now: now, ids: map[string]*job{}, waiting: map[string][]*job{}, turnsSince: map[string]map[string]map[string]int{},
		limit: map[string]int{}, waitUntil: map[string]time.Time{},
		wantOutcomes: map[Ref]task.Outcome{}, wantCancels: map[slotKey]string{},
		seenTokens: map[uint64]bool{}, taskCounts: map[string]map[*Session]int{}, done: map[*Session]int64{}, totals: map[string]*measure.Totals{},
	}
}

// mismatch is the panic value for a difference between State and the model.
type mismatch string

func (b *model) fail(format string, args ...any) { panic(mismatch(fmt.Sprintf(format, args...))) }

func (b *model) count(states ...task.State) (n int) {
	for _, j := range b.jobs {
		if slices.Contains(states, j.state) {
			n++
		}
	}
	return n
}

func (b *model) bytes() (n int) {
	for _, j := range b.jobs {
		n += j.t.Bytes()
	}
	return n
}

func (b *model) totalsOf(function string) *measure.Totals {
	if b.totals[function] == nil {
		b.totals[function] = &measure.Totals{}
	}
	return b.totals[function]
}

// submit compares the result of State.Submit with the expected one.
func (b *model) submit(t *task.Task, ref Ref, err error) {
	want := b.refusal(t)
	_, isFull := errors.AsType[*QueueFullError](err)
	isBack := b.isKept(t.Function) && b.totals[t.Function] == nil
	if (isFull || errors.Is(err, ErrNoWorker)) && b.inUse(t.Function) && !isBack {
		b.totalsOf(t.Function).CountCall(measure.CallRefused, task.None)
	}
	if full := (*QueueFullError)(nil); errors.As(err, &full) {
		err = fmt.Errorf("%d %.13s", full.Max, full.Limit)
	}
	if fmt.Sprint(err) != fmt.Sprint(want) {
		b.fail("submit %s: %v, want %v", t.ID, err, want)
	}
	if err != nil {
		return
	}
	if j := b.ids[t.ID]; j != nil {
		if ref != j.ref {
			b.fail("submit %s joined %v, want %v", t.ID, ref, j.ref)
		}
		if j.state.Terminal() {
			b.wantOutcomes[ref] = j.outcome
		}
		return
	}
	for _, j := range b.ids {
		if j.ref == ref {
			b.fail("submit %s: its ref is that of %s", t.ID, j.t.ID)
		}
	}
	j := &job{t: *t, ref: ref, accepted: b.now, state: task.Queued, past: map[uint64]*past{}}
	b.jobs = append(b.jobs, j)
	b.ids[t.ID] = j
	b.totalsOf(t.Function).Submitted++
	b.enqueue(j)
}

// refusal returns the error with which a task must be refused, or nil.
func (b *model) refusal(t *task.Task) error {
	if j := b.ids[t.ID]; j != nil {
		if t.OwnID && j.t.OwnID && t.Owner == j.t.Owner && t.Fingerprint == j.t.Fingerprint {
			return nil
		}
		return ErrIDConflict
	}
	size, queue, own, ownQueue := t.Bytes(), 0, 0, 0
	for _, j := range b.waiting[t.Function] {
		queue += j.t.Bytes()
		if j.t.Owner == t.Owner && t.Owner != "" {
			own++
			ownQueue += j.t.Bytes()
		}
	}
	full := func(limit int, what string) error { return fmt.Errorf("%d %.13s", limit, what) }
	switch {
	case b.draining:
		return ErrDraining
	case t.FailFast && !b.offered(t.Function):
		return ErrNoWorker
	case b.bytes()+size > b.opt.MaxBytes:
		return full(b.opt.MaxBytes, "bytes in all tasks")
	case b.startsAtOnce(t):
		return nil
	case b.count(task.Queued, task.Scheduled) >= b.opt.MaxQueuedTasks:
		return full(b.opt.MaxQueuedTasks, "tasks waiting")
	case len(b.waiting[t.Function]) >= b.opt.MaxFunctionQueuedTasks:
		return full(b.opt.MaxFunctionQueuedTasks, "tasks waiting for")
	case queue+size > b.opt.MaxFunctionQueuedBytes:
		return full(b.opt.MaxFunctionQueuedBytes, "bytes waiting for")
	case t.Owner != "" && own >= 9*(b.opt.MaxFunctionQueuedTasks-len(b.waiting[t.Function])):
		return full(b.opt.MaxFunctionQueuedTasks, "tasks, the last for")
	case t.Owner != "" && ownQueue >= 9*(b.opt.MaxFunctionQueuedBytes-queue-size):
		return full(b.opt.MaxFunctionQueuedBytes, "bytes, the last for")
	}
	return nil
}

// enqueue puts a job into its queue.
func (b *model) enqueue(j *job) {
	j.state, j.fact = task.Queued, b.facts
	if !j.keepsPlace {
		j.place = b.now
	}
	j.keepsPlace = false
	b.waiting[j.t.Function] = append(b.waiting[j.t.Function], j)
}

// goesBefore reports whether w must be assigned before j, if both wait in the same
// queue. Where a retry has the same place as another task, either may be first.
func (b *model) goesBefore(w, j *job) bool {
	if w.place.Equal(j.place) {
		return !w.retried && !j.retried && slices.Index(b.jobs, w) < slices.Index(b.jobs, j)
	}
	return w.place.Before(j.place)
}

func (b *model) dequeue(j *job) {
	b.waiting[j.t.Function] = slices.DeleteFunc(b.waiting[j.t.Function], func(w *job) bool { return w == j })
	if !b.hasOrdinary(j) {
		delete(b.turnsSince[j.t.Function], j.t.Owner)
	}
}

// checkTurn verifies that each owner with an ordinary task waiting for this session
// sees every other owner pass at most once before its own turn. Suspects may wait for
// longer.
func (b *model) checkTurn(j *job, p *modelSession) {
	waiters := b.waiters(j.t.Function)
	if j.losses > 1 {
		delete(waiters, j.t.Owner)
		return
	}
	for owner, passed := range waiters {
		if !slices.ContainsFunc(b.waiting[j.t.Function], func(w *job) bool {
			return w.t.Owner == owner && w.losses < 2 && w.fact != b.facts && b.isHead(w, p.accepts)
		}) {
			continue
		}
		if passed[j.t.Owner]++; owner != j.t.Owner && passed[j.t.Owner] > 1 {
			b.fail("%s is a second turn of %q while %q waits for its first", j.t.ID, j.t.Owner, owner)
		}
	}
	delete(waiters, j.t.Owner)
}

// waiters returns the owners with an ordinary task that has waited for the function
// since before this fact, each with the owners that have passed it.
func (b *model) waiters(function string) map[string]map[string]int {
	waits := map[string]map[string]int{}
	for _, w := range b.waiting[function] {
		if w.fact == b.facts || w.losses > 1 {
			continue
		}
		if waits[w.t.Owner] = b.turnsSince[function][w.t.Owner]; waits[w.t.Owner] == nil {
			waits[w.t.Owner] = map[string]int{}
		}
	}
	b.turnsSince[function] = waits
	return waits
}

func (b *model) wantCancel(h *occupiedSlot, reason string) {
	if !h.cancelSent {
		h.cancelSent = true
		b.wantCancels[h.slotKey] = reason
	}
}

// end gives a job its outcome.
func (b *model) end(j *job, o task.Outcome, reason string) {
	o.WasRunning = j.state == task.Running || j.awaited != ""
	b.dequeue(j)
	if j.current != nil {
		if reason == task.CancelDeadline || reason == task.CancelClientGone {
			b.noteTimeout(j)
		}
		j.current.job = nil
		b.wantCancel(j.current, reason)
	}
	for _, h := range j.late {
		h.job = nil
		b.wantCancel(h, task.CancelSuperseded)
	}
	j.current, j.late, j.awaited = nil, nil, ""
	j.state, j.outcome = o.State, o
	b.jobs = slices.DeleteFunc(b.jobs, func(k *job) bool { return k == j })
	if !j.t.OwnID || o.State != task.Succeeded && o.State != task.Failed {
		delete(b.ids, j.t.ID)
	}
	b.totalsOf(j.t.Function).CountOutcome(o.State, j.t.Parent())
	if o.State == task.Succeeded {
		b.totalsOf(j.t.Function).CountCall(measure.CallSucceeded, o.State)
	} else {
		b.totalsOf(j.t.Function).CountCall(measure.CallFailed, o.State) // see withoutKindsOfFailure
	}
	// The successor of a session may offer the function again in the same fact. After other facts, checkTotals drops it.
	if b.wantReplaced != nil && !b.inUse(j.t.Function) {
		b.dropFunction(j.t.Function)
	}
	b.wantOutcomes[j.ref] = o
}

func (b *model) cancel(ref Ref, reason string) {
	for _, j := range b.jobs {
		if j.ref == ref {
			b.end(j, task.Outcome{State: task.Cancelled, Attempt: j.attempt}, reason)
			return
		}
	}
}

func (b *model) cancelForShutdown(j *job) {
	b.end(j, task.Outcome{
		State: task.Cancelled, Attempt: j.attempt, Failure: &task.Failure{Reason: task.CancelShutdown},
	}, task.CancelShutdown)
}

func (b *model) shutdown() {
	b.draining = true
	for _, j := range slices.Clone(b.jobs) {
		if j.state != task.Running {
			b.cancelForShutdown(j)
		}
	}
}

// findPast returns a past attempt of a job that has no outcome yet, or nil.
func (j *job) findPast(token uint64, attempt int) *past {
	if j == nil || j.state.Terminal() {
		return nil
	}
	if g := j.past[token]; g != nil && g.attempt == attempt {
		return g
	}
	return nil
}

// result records an answer.
func (b *model) result(ses *Session, r *Result) {
	j := b.ids[r.TaskID]
	if p := b.session(ses); p != nil {
		if i := slices.IndexFunc(p.held, func(h *occupiedSlot) bool { return h.token == r.Token }); i >= 0 {
			h := p.held[i]
			p.held = slices.Delete(p.held, i, i+1)
			b.done[ses]++
			if h.job != nil {
				j = h.job
				j.late = slices.DeleteFunc(j.late, func(l *occupiedSlot) bool { return l == h })
			}
			if h.job != nil && j.current == h {
				b.settle(h, j, r, p.worker)
				return
			}
		}
	}
	if r.Failure == nil && j.findPast(r.Token, r.Attempt) != nil && slices.Contains(ses.Functions, j.t.Function) {
		b.end(j, task.Outcome{State: task.Succeeded, Result: r.Output, Attempt: r.Attempt, WorkerID: ses.WorkerID}, task.CancelSuperseded)
	}
}

// settle ends the running attempt.
func (b *model) settle(h *occupiedSlot, j *job, r *Result, worker string) {
	b.noteAnswer(j, r.Failure)
	j.current = nil
	switch {
	case r.Failure == nil:
		b.end(j, task.Outcome{State: task.Succeeded, Result: r.Output, Attempt: h.attempt, WorkerID: worker}, "")
	case r.Failure.Reason == task.ReasonCancelled && r.Failure.Retry:
		j.returned++
		j.keepsPlace = true
		if b.draining {
			b.cancelForShutdown(j)
			return
		}
		j.state, j.runAt = task.Scheduled, b.now.Add(b.backoff(j.returned))
	case r.Failure.Reason == task.ReasonCancelled && j.t.Deadline.Before(b.now.Add(time.Second)):
		b.end(j, task.Outcome{State: task.Expired, Attempt: h.attempt}, "")
	default:
		b.failed(h, j, r.Failure, worker)
	}
}

// backoff returns the backoff before the nth retry.
func (b *model) backoff(n int) time.Duration { return min(b.opt.Backoff<<(n-1), b.opt.MaxBackoff) }

func (b *model) failed(h *occupiedSlot, j *job, f *task.Failure, worker string) {
	j.failed++
	j.losses = 0
	j.keepsPlace, j.retried = false, true
	pause := f.RetryAfter
	if pause <= 0 {
		pause = b.backoff(j.failed)
	}
	at := b.now.Add(pause)
	switch {
	case !f.Retry || j.failed >= j.t.MaxAttempts || !at.Before(j.t.Deadline):
		b.end(j, task.Outcome{State: task.Failed, Attempt: h.attempt, WorkerID: worker, Failure: f}, task.CancelSuperseded)
	case b.draining:
		b.cancelForShutdown(j)
	default:
		j.state, j.runAt = task.Scheduled, at
	}
}
