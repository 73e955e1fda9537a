package steps

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/text/clip"
	"reparto/internal/wire/stopped"
)

// Ending is how a pass ends. Waits, Again and Err override the handler's result; at most one of them is set.
type Ending struct {
	// Waits suspend the task.
	Waits []*pb.Suspend
	// Again means that the task should run again at once, without a failed attempt.
	Again bool
	// Err fails the attempt.
	Err error
	// StoppedIn is set if Err replaces a result or a wait, because this operation has given the handler its stop.
	StoppedIn *stopped.Operation
	// Step is for the attempt's failure, if it has one: the name of the call whose error has escaped, or "".
	Step string
	// The other fields are for the TaskResult.
	Journal    []byte
	Replaces   bool
	Failed     []*pb.StepFailure
	Repeated   []string
	Overlapped bool
}

// Exit is how a handler has ended.
type Exit struct {
	// Err is its error, or with Panicked, a result of PanicError.
	Err      error
	Panicked bool
	// LastAttempt means that a failure now ends the task, even if it asks for a retry.
	LastAttempt bool
	// Handler calls it once more, for a rehearsal. nil: there are none.
	Handler func(context.Context) error
}

// GivesBack reports whether the task is returned to the balancer without a failure.
func (e *Ending) GivesBack() bool { return e.Again || len(e.Waits) > 0 }

// End is called once, when the handler has ended. It may block for the calls of other goroutines: without a limit if
// the handler is unwound, and for at most grace after the failure of a call.
func (r *Run) End(exit Exit) Ending {
	if r.revision != nil {
		return *r.revision
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.handler = exit.Handler
	end := r.end(exit)
	end.Overlapped = r.running.overlapped
	for _, timer := range []*time.Timer{r.running.timer, r.checkpoints.timer} {
		if timer != nil {
			timer.Stop()
		}
	}
	if err := cmp.Or(end.Err, exit.Err); err != nil && !end.GivesBack() {
		end.Step = clip.Valid(r.culprit(err), maxNameLen)
	}
	return end
}

// culprit returns the name of the call whose error this is, or "".
func (r *Run) culprit(err error) string {
	refusal, refused := errors.AsType[*Error](err)
	for _, f := range slices.Backward(namedBy(err, r.failures.all).possible()) {
		switch {
		case f.echo:
		case refused && f.call != nil && f.call.kind != step: // of several children, it names one
			return refusal.Name
		default:
			return f.name
		}
	}
	if refused {
		return refusal.Name
	}
	return r.cutOff
}

func (r *Run) end(exit Exit) (end Ending) {
	err, wasUnwound := exit.Err, r.phase == unwound
	r.enterPhase(returned)
	escaped := namedBy(err, r.failures.all)
	r.awaitCalls(cmp.Or(r.unreadable, err), wasUnwound, len(escaped.possible()) > 0 || r.unreadable != nil)
	if r.unreadable != nil {
		return r.endUnreadable(exit)
	}
	suspends := wasUnwound && !r.beatsSuspension(escaped.possible())
	if r.nextLife != nil { // it ends this life as a success would, whatever the handler has returned
		err, suspends = nil, false
	}
	if r.host.Attempt.Err() == nil {
		if !suspends && !r.stopped {
			r.checkEnd(err, exit.Panicked, r.failures.all)
		}
		if !suspends && !r.stopped && err != nil && !exit.Panicked {
			r.keepUncaught(err, escaped)
		}
		r.flush()
	}
	switch {
	case r.interrupted != nil && (err == nil || errors.Is(err, ErrSuspended)):
		return Ending{Err: r.interrupted, StoppedIn: new(r.interruptedIn)}
	case r.interrupted != nil:
		return end
	case r.verdict != nil:
		r.dropEnclosing()
		end.Err = r.finalVerdict(exit)
	case r.stopped:
		end.Again = true
	case r.nextLife != nil:
		if end = r.startNextLife(); end.Again {
			return end
		}
	case suspends:
		end = r.suspension()
		r.acceptTurns()
		r.tryCopies()
	case r.host.Attempt.Err() != nil:
		return end
	case err == nil:
		return Ending{Failed: r.takeFailed()}
	default:
		end.Again = r.prepareRetry(err, escaped)
	}
	if !r.host.Dry {
		end.Journal, end.Replaces = r.journal.Last(end.GivesBack())
		end.Failed, end.Repeated = r.takeFailed(), r.takeRepeated()
	}
	return end
}

// stop lets no further call begin, and fails the attempt whatever the handler returns.
func (r *Run) stop(verdict error) { r.stopped, r.verdict = true, verdict }

// awaitCalls lets the open calls finish if another pass may follow.
func (r *Run) awaitCalls(err error, wasUnwound, escaped bool) {
	if r.open == 0 || err == nil && !wasUnwound {
		return
	}
	patience, cancel := r.host.Attempt, func() {}
	if !wasUnwound {
		patience, cancel = context.WithTimeout(patience, grace)
	}
	defer cancel()
	for r.open > 0 && (wasUnwound || escaped || r.saving > 0) && r.awaitChange(patience) {
	}
}

// beatsSuspension reports whether failures that have escaped end the attempt although a wait is open. They don't if
// the handler's own goroutine has wanted something since, such as a clean-up whose error it has dropped.
func (r *Run) beatsSuspension(escaped []*received) bool {
	return slices.ContainsFunc(escaped, func(f *received) bool { return !f.echo && f.at > r.waits.wantedAt })
}

// suspension ends a pass that was unwound.
func (r *Run) suspension() (end Ending) {
	for _, w := range r.waits.unwound {
		for _, name := range w.suspend.GetSignals() {
			end.Waits = append(end.Waits, &pb.Suspend{Signal: name})
		}
		if w.suspend != nil && len(w.suspend.GetSignals()) == 0 {
			end.Waits = append(end.Waits, w.suspend)
		}
		if w.timeout.sleep != "" {
			end.Waits = append(end.Waits, w.timeout.suspend())
		}
	}
	if len(r.waits.unwound) > 1 && !r.host.Dry {
		r.journal.KeepCalls()
	}
	if !r.waits.turnedAway {
		r.order.Heal()
	}
	// The waits may depend on what a goroutine that was cut off does next, and a replay reaches that sooner.
	if len(end.Waits) == 0 || r.waits.turnedAway && r.advanced && r.journal.Parallel() {
		return Ending{Again: true}
	}
	return end
}
