package conformance

import (
	"cmp"
	"slices"
	"strings"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/lab/conformance/script"
)

// story is a handler, and what happens to its task from the first attempt to the last.
type story struct {
	// policy is the function that has the handler. Empty: one without a retry policy.
	policy  string
	handler calls
	acts    []act
}

// act lasts until the task waits, snoozes or has the outcome of an attempt. The sleeps of earlier acts are over.
// Lists of names are separated by spaces.
type act struct {
	// deploy, if not nil, replaces the handler and the worker's process first.
	deploy calls
	// repeat has the steps that an operator's retry names, or "*" for all that have failed.
	repeat string
	// busy and declined have the steps that fail during the act.
	busy, declined string

	// ran has the steps whose functions are called. Their order counts, unless the act is parallel.
	ran      string
	parallel bool
	ends     ending
	// warns is a name that the worker's log must have.
	warns string
	// writes has the checkpoints that are written, each as NAME=VALUE.
	writes string
}

type ending string

const (
	succeeds ending = "success"
	fails    ending = "final failure"
	retries  ending = "failure with a retry"
	snoozes  ending = "snooze"
	suspends ending = "wait"
)

func endingOf(result *pb.TaskResult) ending {
	switch f := result.GetFailure(); {
	case f == nil:
		return succeeds
	case len(result.GetSuspend()) > 0:
		return suspends
	case f.GetReason() == string(reason.Cancelled):
		return snoozes
	case f.GetRetry():
		return retries
	}
	return fails
}

func (s story) row(name, rule string) Row {
	return Row{"replay/" + name, rule, may | announced, func(x *scene) {
		r := x.newHandlerRun(s.handler)
		r.function = cmp.Or(s.policy, function)
		s.play(r)
	}}
}

func (x *scene) handlerSession() *session {
	x.start(script.Worker{Functions: []string{script.RetryBusy, script.RetryAll}})
	return x.registration().acceptSaves()
}

func (x *scene) newHandlerRun(handler calls) *run {
	r := x.handlerSession().newRun(handler...)
	r.action = "handler"
	return r
}

func (s story) play(r *run) {
	for i, a := range s.acts {
		if a.deploy == nil {
			a.play(r, s.handler)
			continue
		}
		rest := story{handler: a.deploy, acts: s.acts[i+1:]}
		r.s.x.inNewProcess(func(x *scene) {
			r.s = x.handlerSession()
			a.play(r, rest.handler)
			rest.play(r)
		})
		return
	}
}

func (a act) play(r *run, handler calls) {
	x := r.s.x
	for name := range r.sleeps {
		if !r.has(name) {
			r.wake(name)
		}
	}
	if a.repeat == "*" {
		r.saved.RepeatFailed = true
	} else {
		r.saved.RepeatSteps = strings.Fields(a.repeat)
	}
	x.check(a.repeat == "" || r.s.register.GetRepeats(), "want Register.repeats")
	r.calls, r.ran, r.checkpoints = a.withErrors(handler), nil, nil

	result := r.advance()
	if a.parallel {
		slices.Sort(r.ran)
	}
	equal(x, "the steps that ran", strings.Join(r.ran, " "), a.ran)
	x.check(endingOf(result) == a.ends, "want a %s, got {%v}", a.ends, result)
	equal(x, "the checkpoints that were written", strings.Join(r.checkpoints, " "), a.writes)
	if a.warns != "" {
		x.until("a warning about "+a.warns, func() bool {
			return slices.ContainsFunc(x.driver.log, func(line string) bool { return strings.Contains(line, a.warns) })
		})
	}
}

// withErrors returns a copy of a handler in which the act's steps fail.
func (a act) withErrors(handler calls) calls {
	handler = slices.Clone(handler)
	for i := range handler {
		c := &handler[i]
		c.Calls, c.Else, c.Then = a.withErrors(c.Calls), a.withErrors(c.Else), a.withErrors(c.Then)
		switch {
		case slices.Contains(strings.Fields(a.busy), c.Name):
			c.Error, c.Message = "busy", cmp.Or(c.Message, "connection refused")
		case slices.Contains(strings.Fields(a.declined), c.Name):
			c.Error, c.Message = "declined", "status 402"
		}
	}
	return handler
}
