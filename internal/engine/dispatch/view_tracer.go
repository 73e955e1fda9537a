package dispatch

import (
	"maps"
	"time"

	"reparto/internal/core/balance"
	"reparto/internal/core/task"
)

// Tracer traces single tasks. Its methods and those of its Trails are called under the
// Dispatcher's mutex. They must neither block nor call the Dispatcher, and they should be
// fast, since they delay all tasks.
type Tracer interface {
	// Follow starts a trace of a task that has been waiting since the given time. It
	// returns nil if the task is not sampled; then it causes no further cost.
	Follow(t *task.Task, since time.Time) Trail
}

// Trail is the trace of one task. The task waits, is assigned, and waits again when the
// attempt has ended, until it has its outcome.
type Trail interface {
	// Assigned is called when a worker gets the task. It returns metadata entries for the
	// worker, which replace the client's; an empty value removes an entry.
	Assigned(h AttemptStart) map[string]string
	// Ended is called when the current attempt has ended. Then the task either has its
	// outcome or waits again.
	Ended(e AttemptEnd)
	// Finished is called when the task has its outcome. It is the last call.
	Finished(o *task.Outcome)
}

// AttemptStart is the assignment of a task to a worker.
type AttemptStart struct {
	Attempt  int
	WorkerID string
	// Resumed means that the worker's session was lost, and that the worker has
	// reconnected and continues the attempt.
	Resumed bool
}

// AttemptEnd is the end of an attempt.
type AttemptEnd struct {
	Kind EndKind
	// Reason is why the attempt was cancelled or not sent, or why the worker was lost.
	Reason string
	// Failure is the failure that the worker returned; nil for a result.
	Failure *task.Failure
	// Suspended says that the handler waits, so that Failure is none.
	Suspended bool
}

// EndKind is the kind of an AttemptEnd.
type EndKind uint8

// The kinds of endings.
const (
	// Answered: the worker returned a result or a failure.
	Answered EndKind = iota + 1
	// CancelledAttempt: the attempt's answer is no longer needed.
	CancelledAttempt
	// WorkerLost: the worker's session ended.
	WorkerLost
	// NotSent: the payload could not be read from the store, or the attempt was cancelled
	// or its session ended before it was read.
	NotSent
)

// trails are the traces of unfinished tasks, guarded by Dispatcher.mu. They are nil
// without a Tracer.
type trails struct {
	tracer  Tracer
	byTask  map[string]*trail
	running map[*session]map[uint64]*trail // by token
}

type trail struct {
	Trail
	session     *session // the session that has the task; nil while it waits
	token       uint64   // of the last attempt
	attempt     int
	lost        bool   // the session was lost with the task
	traceparent string // of the last attempt
}

func newTrails(t Tracer) *trails {
	if t == nil {
		return nil
	}
	return &trails{tracer: t, byTask: map[string]*trail{}, running: map[*session]map[uint64]*trail{}}
}

// follow starts the trace of a task that was just accepted.
func (ts *trails) follow(t *task.Task, since time.Time) *trail {
	if t.Run().Traceparent != "" { // a run whose caller sent no context
		traced := *t
		traced.Metadata = t.TracedMetadata()
		t = &traced
	}
	created := ts.tracer.Follow(t, since)
	if created == nil {
		return nil
	}
	tr := &trail{Trail: created}
	ts.byTask[t.ID] = tr
	return tr
}

// assigned records an assignment and returns its metadata. If the task's metadata must
// still be read from the store, it returns carry instead, the entries that will replace
// some of them.
func (ts *trails) assigned(ses *session, e *balance.Effect) (metadata, carry map[string]string) {
	tr := ts.byTask[e.TaskID]
	if tr == nil {
		return e.Task.Metadata, nil
	}
	carry = ts.begin(tr, ses, Claim{Attempt: e.Attempt, Token: e.Token}, false)
	if e.Task.Absent {
		return nil, carry
	}
	return replaceEntries(e.Task.Metadata, carry), nil
}

// begin records the attempt that a session now has.
func (ts *trails) begin(tr *trail, ses *session, c Claim, resumed bool) (carry map[string]string) {
	tr.session, tr.token, tr.attempt, tr.lost = ses, c.Token, c.Attempt, false
	if ts.running[ses] == nil {
		ts.running[ses] = map[uint64]*trail{}
	}
	ts.running[ses][c.Token] = tr
	carry = tr.Assigned(AttemptStart{Attempt: c.Attempt, WorkerID: ses.workerID, Resumed: resumed})
	tr.traceparent = carry[task.TraceParent]
	return carry
}

// traceparentOf returns the traceparent that the trail has given a running attempt, or an empty text. It accepts nil.
func (ts *trails) traceparentOf(ses *session, token uint64) string {
	if ts == nil || ts.running[ses][token] == nil {
		return ""
	}
	return ts.running[ses][token].traceparent
}

// replaceEntries returns the metadata with the entries of carry in place of its own. It
// does not modify the task's map, which later attempts need.
func replaceEntries(metadata, carry map[string]string) map[string]string {
	if len(carry) == 0 {
		return metadata
	}
	m := make(map[string]string, len(metadata)+len(carry))
	maps.Copy(m, metadata)
	for k, v := range carry {
		if v == "" {
			delete(m, k)
		} else {
			m[k] = v
		}
	}
	return m
}

// attemptEnded records the end of a session's attempt.
func (ts *trails) attemptEnded(ses *session, token uint64, e AttemptEnd) {
	held := ts.running[ses]
	tr := held[token]
	if tr == nil {
		return
	}
	delete(held, token)
	tr.session = nil
	tr.Ended(e)
}

// sessionEnded records the end of all attempts of a session.
func (ts *trails) sessionEnded(ses *session, cause error) {
	for _, tr := range ts.running[ses] {
		tr.lose(cause)
	}
	delete(ts.running, ses)
}

// resumed records the attempts that a worker continues from an earlier session, which may
// be about to be replaced. It ignores claims of tasks that another worker has got
// meanwhile.
func (ts *trails) resumed(ses *session, claims []Claim) {
	for _, c := range claims {
		tr := ts.byTask[c.TaskID]
		if tr == nil || tr.token != c.Token || tr.attempt != c.Attempt {
			continue
		}
		if old := tr.session; old != nil && old != ses && old.sameWorker(ses) {
			delete(ts.running[old], tr.token)
			tr.lose(ErrReplaced)
		}
		if tr.lost {
			ts.begin(tr, ses, c, true)
		}
	}
}

// sameWorker reports whether another session belongs to the same worker or peer.
func (s *session) sameWorker(o *session) bool {
	return s.workerID == o.workerID || s.core.Node != "" && s.core.Node == o.core.Node
}

// lose records that the session with the task was lost.
func (tr *trail) lose(cause error) {
	tr.session, tr.lost = nil, true
	tr.Ended(AttemptEnd{Kind: WorkerLost, Reason: cause.Error()})
}

func (ts *trails) taskFinished(e *balance.Effect) {
	if e.Foreign { // its owner traces it, and a task of this balancer may have the same ID
		return
	}
	tr := ts.byTask[e.TaskID]
	if tr == nil {
		return
	}
	delete(ts.byTask, e.TaskID)
	delete(ts.running[tr.session], tr.token)
	tr.Finished(&e.Outcome)
}

// traceFetched completes the metadata of an assignment that was just read from the store.
// If an earlier run of the balancer accepted the task, its trace starts here, since its
// metadata were not known before. The caller holds d.mu.
func (d *Dispatcher) traceFetched(ses *session, a *Assignment, carry map[string]string, r *task.Record) {
	if carry != nil {
		a.Metadata = replaceEntries(a.Metadata, carry)
		return
	}
	if d.trails.byTask[a.TaskID] != nil || !d.isCurrent(ses, a) {
		return
	}
	since := r.Enqueued
	for _, earlier := range r.Attempts {
		if !earlier.Ended.IsZero() {
			since = earlier.Ended
		}
	}
	if tr := d.trails.follow(&r.Task, since); tr != nil {
		a.Metadata = replaceEntries(a.Metadata, d.trails.begin(tr, ses, Claim{Attempt: a.Attempt, Token: a.Token}, false))
	}
}

// isCurrent reports whether the session still has the durable task of the assignment. The
// caller holds d.mu.
func (d *Dispatcher) isCurrent(ses *session, a *Assignment) bool {
	if !d.sessions.has(ses) {
		return false
	}
	ref, ok := d.state.Find(a.TaskID)
	if !ok {
		return false
	}
	r := d.state.Record(ref)
	if r == nil || r.State != task.Running || len(r.Attempts) == 0 {
		return false
	}
	return r.Attempts[len(r.Attempts)-1].Token == a.Token
}
