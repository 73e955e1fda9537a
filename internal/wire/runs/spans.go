package runs

import (
	"cmp"
	"slices"
	"time"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
)

// Period is a stretch of time. End is zero while it lasts, and both are if it is unknown.
type Period struct {
	Start time.Time `json:"start_time"`
	End   time.Time `json:"end_time"`
}

// Length returns how long the period has lasted by now.
func (p Period) Length(now time.Time) time.Duration {
	if p.Start.IsZero() {
		return 0
	}
	return max(0, cmp.Or(p.End, now).Sub(p.Start))
}

// Span is one bar of a timeline.
type Span struct {
	Phase Phase `json:"phase"`
	Period
}

// Phase says on what the time of a span was spent.
type Phase string

// The phases.
const (
	ForTasks  Phase = "dependencies"
	ForTime   Phase = "delay"
	ForWorker Phase = "queue"
	ForAnswer Phase = "answer"
	ForRetry  Phase = "backoff"   // and the queue after it
	Suspended Phase = "suspended" // for children or a sleep
	Slept     Phase = "sleep"
	Working   Phase = "running"
	Worked    Phase = "ran"
	Broke     Phase = "failed"
	CutShort  Phase = "cancelled"
)

// Waits reports whether no handler runs in the phase.
func (p Phase) Waits() bool { return p != Working && p != Worked && p != Broke && p != CutShort }

// cancellations are the reasons of an attempt whose task was cancelled while it ran.
var cancellations = []reason.Reason{
	reason.Cancelled, reason.TaskCancelled, reason.ClientGone, reason.Superseded, reason.ParentFinished,
	reason.ParentSucceeded,
}

// WasCancelled reports whether an attempt with this failure has ended because its task was cancelled. A handler may give
// the same reasons, and then asks for another attempt or fails the task; failedTask says that it did the latter.
func WasCancelled(f *pb.Failure, failedTask bool) bool {
	return slices.Contains(cancellations, reason.Reason(f.GetReason())) && !f.GetRetry() && !failedTask
}

// attemptsOf returns a row for each attempt of t. Without t, it knows only the last one.
func attemptsOf(n *Node, t *pb.Task) (rows []*Row) {
	add := func(number int32, p Period, f *pb.Failure) {
		row, phase := &Row{Kind: AttemptRow, Node: n, Number: int(number), State: Succeeded, Period: Period{p.Start, cmp.Or(p.End, n.Finished)}}, Worked
		switch {
		case row.End.IsZero():
			row.State, phase = Running, Working
		case f.GetReason() == string(reason.Suspended):
			row.State = Waiting
		case f.GetReason() == string(reason.Snoozed):
			row.State = Scheduled
		case WasCancelled(f, n.State == Failed && number == n.attempt):
			row.State, phase = Cancelled, CutShort
		case f != nil:
			row.State, row.Failure, phase = Failed, brief(f), Broke
		}
		row.Spans = []Span{{phase, row.Period}}
		rows = append(rows, row)
	}
	if n.manual { // its attempt is the answer
		return nil
	}
	if t == nil && !n.Started.IsZero() && (n.State == Running || !n.State.Open()) {
		add(n.attempt, Period{Start: n.Started}, n.Failure)
	}
	for _, a := range t.GetAttempts() {
		add(a.GetAttempt(), Period{timeOf(a.GetStartTime()), timeOf(a.GetEndTime())}, a.GetFailure())
	}
	return rows
}

// attemptRows selects the attempts that add something to the row of their task: the last ones that
// have failed, except one whose failure is the task's.
func attemptRows(attempts []*Row) (rows []*Row) {
	for i, a := range attempts {
		if a.State == Failed && (i < len(attempts)-1 || a.Failure.GetReason() != a.Node.Failure.GetReason()) {
			rows = append(rows, a)
		}
	}
	return rows[max(0, len(rows)-lastSteps):]
}

// taskSpans divides the life of a task into its attempts, and the waits around them.
func taskSpans(n *Node, attempts []*Row) (spans []Span) {
	at, firstStart := n.Enqueued, n.Finished
	wait := func(p Phase, until time.Time) {
		if !at.IsZero() && (until.IsZero() || until.After(at)) {
			spans, at = append(spans, Span{p, Period{at, until}}), until
		}
	}
	if len(attempts) > 0 {
		firstStart = attempts[0].Start
	}
	if len(n.After) > 0 {
		if p := periodOf(n.After); !p.Start.IsZero() || n.State == Waiting {
			wait(ForTasks, earliest(p.End, firstStart))
		}
	}
	if len(attempts) == 0 && n.State == Scheduled {
		wait(ForTime, time.Time{})
	} else if !n.runAt.IsZero() && (len(attempts) == 0 || !n.runAt.After(firstStart)) {
		wait(ForTime, earliest(n.runAt, firstStart))
	}
	next := ForWorker
	switch {
	case n.manual:
		next = ForAnswer
	case n.stopped():
		next = ForTasks
	case len(attempts) > 0 && attempts[0].Number > 1: // the earlier ones are not kept
		at = firstStart
	}
	for _, a := range attempts {
		wait(next, a.Start)
		spans, at, next = append(spans, a.Spans...), a.End, ForRetry
		if a.State == Waiting {
			next = Suspended
		}
	}
	if n.State != Succeeded || n.manual {
		wait(next, n.Finished)
	}
	return spans
}

// groupSpans returns the wait of folded tasks until the first has started, and the time since.
func groupSpans(nodes []*Node, row *Row) []Span {
	if row.Start.IsZero() {
		return nil
	}
	var started time.Time
	for _, n := range nodes {
		started = earliest(started, n.Started)
	}
	wait, work := ForWorker, Worked
	if row.Node.manual {
		return []Span{{ForAnswer, row.Period}}
	} else if len(row.Node.After) > 0 {
		wait = ForTasks
	}
	switch {
	case started.IsZero():
		return []Span{{wait, row.Period}}
	case row.End.IsZero():
		work = Working
	case !slices.ContainsFunc(row.Counts, func(c Count) bool { return c.State != Cancelled }):
		work = CutShort
	case !slices.ContainsFunc(row.Counts, func(c Count) bool { return c.State == Succeeded }):
		work = Broke
	}
	if row.Node.saves { // a listing has only their last attempts
		return []Span{{work, row.Period}}
	}
	return []Span{{wait, Period{row.Start, started}}, {work, Period{started, row.End}}}
}

// periodOf returns the time from the first enqueue of some tasks to their last outcome.
func periodOf(nodes []*Node) (p Period) {
	open := false
	for _, n := range nodes {
		p, open = Period{earliest(p.Start, n.Enqueued), latest(p.End, n.Finished)}, open || n.State.Open()
	}
	if open {
		p.End = time.Time{}
	}
	return p
}

// runTime returns how long the last attempt took if the task has succeeded, or else 0.
func (n *Node) runTime() time.Duration {
	if n.State != Succeeded {
		return 0
	}
	return Period{n.Started, n.Finished}.Length(n.Finished)
}

// earliest returns the earlier time, where zero means never.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
