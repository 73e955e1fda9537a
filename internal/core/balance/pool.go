package balance

import (
	"cmp"
	"errors"
	"time"

	"reparto/gen/reason"
	"reparto/internal/core/balance/measure"
	"reparto/internal/core/task"
)

// Calls are not stored, so an operator can only see what the balancer has noted while they passed. Pools does that.
// It only watches: nothing in it changes how a task is scheduled.

const (
	errorGroupsPerFunction = 8
	// maxErrorBytes limits each of the two tables of errors. With little memory, each gets only an errorsShare of it.
	maxErrorBytes = 2 << 20
	errorsShare   = 128
)

// Pools records how the calls and the workers of each function are doing. The views of it are in pool_workers.go,
// pool_facts.go and pool_servers.go.
type Pools struct {
	core *State

	callErrors   *measure.Errors // by function; they outlast it
	workerErrors *measure.Errors // the latest one of each function at each session
	former       formerPools
	httpBytes    int // the sum of poolRecord.httpBytes

	rosterVersion int // see RosterVersion
}

// poolRecord is the part of a function that Pools keeps.
type poolRecord struct {
	calls    measure.CallRates
	rounds   measure.Rounds
	troubles poolTroubles
	trend    measure.Trend     // of its queue
	statuses *measure.Statuses // nil until an HTTP server has answered for it
	servers  *measure.Servers  // likewise

	hadWorkers bool     // some session has offered it, perhaps before it was last dropped
	presence   Presence // zero unless hadWorkers
	keptUntil  int64    // in clock.Nanos; not 0 exactly if formerPools.kept has the function
}

// workerRecord is the part of an offer that Pools keeps.
type workerRecord struct {
	work     measure.RecentWork
	hasErred bool // Pools.workerErrors may have an entry
}

func newPools(core *State) Pools {
	p := Pools{core: core, callErrors: measure.NewErrors(errorGroupsPerFunction), workerErrors: measure.NewErrors(1)}
	p.applyOptions()
	return p
}

// applyOptions must be called when Options.MaxMemory may have changed.
func (p *Pools) applyOptions() {
	most := maxErrorBytes
	if memory := p.core.opt.MaxMemory; memory > 0 {
		most = min(most, memory/errorsShare)
	}
	p.callErrors.SetMaxBytes(most)
	p.workerErrors.SetMaxBytes(most)
}

func (p *Pools) bytes() int {
	return p.callErrors.Bytes() + p.workerErrors.Bytes() + p.former.bytes + p.httpBytes
}

func (p *Pools) check() error {
	return cmp.Or(p.callErrors.Check(), p.workerErrors.Check(), p.checkFormer())
}

// CallErrors returns the recent errors of a function's calls, the latest first.
func (p *Pools) CallErrors(now time.Time, function string) []measure.ErrorGroup {
	return p.callErrors.Of(now, measure.Subject{Function: function})
}

// attemptEnded counts an attempt at a worker of this balancer. isBlamed says that it counts against the worker.
func (p *Pools) attemptEnded(now time.Time, o *offer, end *attemptEnd, isBlamed bool) {
	attempt := measure.Work{Attempts: 1}
	if end.verdict == succeeded || isBlamed && end.verdict != erred { // an error says nothing of the worker's speed
		attempt.Timed, attempt.Ran = 1, end.ran
	}
	// A retry after a given delay blames no worker. But it is no bad input either, so one that always asks stands out.
	asksForRetry := end.verdict == rejected && end.failure.Retry
	if isBlamed || asksForRetry {
		attempt.Errors = 1
		o.record.hasErred = true
		latest := end.asError()
		latest.TaskID = end.entry.task.ID
		p.workerErrors.Add(now, subjectOf(end.session, o), latest)
	}
	rounds := &o.fn.pool.rounds
	rounds.Add(now, o.fn.ring.Len())
	o.record.work.Add(rounds, attempt)
}

func subjectOf(ses *Session, o *offer) measure.Subject {
	return measure.Subject{Function: o.fn.name, WorkerID: ses.WorkerID}
}

// asError describes an attempt that has ended with an error or a timeout.
func (end *attemptEnd) asError() measure.Error {
	timeout := measure.Error{Outcome: measure.CallTimedOut, WorkerID: end.session.WorkerID}
	switch end.verdict {
	case expired:
		timeout.Reason = task.ReasonTaskExpired
	case hungUp:
		timeout.Reason = task.CancelClientGone
	case tooSlow:
		timeout.Reason = task.ReasonAttemptTimeout
	default:
		return errorOf(measure.CallFailed, end.failure, end.session.WorkerID)
	}
	return timeout
}

func errorOf(outcome measure.CallOutcome, f *task.Failure, worker string) measure.Error {
	return measure.Error{Outcome: outcome, Reason: f.Reason, Type: f.ErrorType, Message: f.Message, WorkerID: worker}
}

// leave drops the errors of a session.
func (p *Pools) leave(ses *Session) {
	for i := range ses.offers {
		o := &ses.offers[i]
		if o.record.hasErred {
			p.workerErrors.Forget(subjectOf(ses, o))
		}
		p.serverLeft(o.fn, ses.WorkerID)
	}
}

// isOwnCall reports whether a client of this balancer waits for the task.
func (e *entry) isOwnCall() bool { return e.isCall() && !e.foreign() }

// taskEnded counts the outcome of a task, if that is a call. The task must still be in its last state. stopReason is
// the one that its worker gets, if it still runs.
func (p *Pools) taskEnded(now time.Time, e *entry, o *task.Outcome, stopReason string) {
	if !e.isOwnCall() {
		return
	}
	outcome := e.callOutcome(now, o, stopReason)
	p.countCall(now, e.fn, outcome, o.State)
	e.fn.pool.troubles.callEnded(now, e, outcome)
	if outcome == measure.CallRefused { // it has waited for the workers that were expected after the start
		p.refusedForLackOfWorker(now, e.fn)
	} else if e.fn.ring.Len() == 0 && e.state == task.Queued && outcome != measure.CallCancelled {
		p.keep(now, e.fn)
	}
	if outcome == measure.CallSucceeded || outcome == measure.CallerLeft || outcome == measure.CallCancelled {
		return
	}
	failure, worker := o.Failure, o.WorkerID
	if failure == nil {
		failure = &task.Failure{Reason: task.ReasonTaskExpired}
	}
	if worker == "" && e.current != nil {
		worker = e.current.worker()
	}
	p.callErrors.Add(now, measure.Subject{Function: e.fn.name}, errorOf(outcome, failure, worker))
}

// callOutcome returns what the outcome of a call means for its caller.
func (e *entry) callOutcome(now time.Time, o *task.Outcome, stopReason string) measure.CallOutcome {
	switch {
	case o.State == task.Succeeded:
		return measure.CallSucceeded
	case o.State == task.Failed:
		return failedCallOutcome(o)
	case o.State == task.Expired && o.Failure != nil && o.Failure.Retry: // see endLongWait
		return measure.CallNotStarted
	case o.Failure != nil && o.Failure.Reason == task.CancelNoWorker:
		return measure.CallRefused
	case o.State == task.Expired, e.isUnwanted(stopReason) && e.isAtDeadline(now):
		return measure.CallTimedOut
	case e.isUnwanted(stopReason):
		return measure.CallerLeft
	default:
		return measure.CallCancelled
	}
}

func failedCallOutcome(o *task.Outcome) measure.CallOutcome {
	f := o.Failure
	switch {
	case f.Reason == task.ReasonAttemptTimeout:
		return measure.CallTimedOut
	case o.WorkerID == "", f.Reason == task.ReasonWorkerLost, f.Reason == task.ReasonCancelled, f.MayBeWorkersFault():
		return measure.CallFailed
	default:
		return measure.CallRejected
	}
}

// attemptFailed notes the error of an attempt after which its task goes on, if that is a call.
func (p *Pools) attemptFailed(now time.Time, e *entry, f *task.Failure, worker string) {
	if e.isOwnCall() {
		p.callErrors.Add(now, measure.Subject{Function: e.fn.name}, errorOf(measure.CallRetried, f, worker))
	}
}

// refused counts a new task that Submit has refused with err, if that is a call, and returns err. f may be nil.
func (p *Pools) refused(now time.Time, t *task.Task, f *function, err error) error {
	if t.Durable != nil && !t.Durable.Submitted {
		return err
	}
	lacksWorker := errors.Is(err, ErrNoWorker)
	if f == nil && lacksWorker {
		f = p.recall(t.Function)
	}
	if f == nil {
		p.core.measures.All.CountCall(measure.CallRefused, task.None)
		return err
	}
	if lacksWorker {
		p.refusedForLackOfWorker(now, f)
	} else {
		f.pool.troubles.refusedByLimit(now)
	}
	p.countCall(now, f, measure.CallRefused, task.None)
	subject := measure.Subject{Function: f.name}
	refusal := measure.Error{Outcome: measure.CallRefused, Reason: refusalReason(err)}
	if !p.callErrors.Repeat(now, subject, refusal) {
		refusal.Message = err.Error()
		p.callErrors.Add(now, subject, refusal)
	}
	return err
}

// CountNoWorker counts a call that a border has refused before Submit, because no worker offers its function. It
// ignores a function that the State does not know, or that a worker offers.
func (p *Pools) CountNoWorker(now time.Time, function string) {
	f := p.core.functions[function]
	if f == nil {
		f = p.recall(function)
	}
	if f != nil && f.ring.Active() == 0 {
		_ = p.refused(now, &task.Task{Function: function}, f, ErrNoWorker) // it returns its argument
	}
}

// refusalReason returns the reason that a client gets for ErrNoWorker, or for an error of admission.check.
func refusalReason(err error) string {
	if limit, ok := errors.AsType[*LimitError](err); ok {
		return limit.Reason
	}
	if errors.Is(err, ErrNoWorker) {
		return task.CancelNoWorker
	}
	return string(reason.QueueFull)
}

func (p *Pools) countCall(now time.Time, f *function, outcome measure.CallOutcome, state task.State) {
	f.pool.calls.Add(now, outcome)
	f.totals.CountCall(outcome, state)
	p.core.measures.All.CountCall(outcome, state)
}
