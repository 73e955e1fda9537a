package balance

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/test/testkit"
)

// This file models the rules for overload and for failing workers. The order of timeouts within one tick is not
// specified, so the model computes bounds: when a rule must act, and when it may. Outside these, the other checks
// demand exact turns and the exact order.

// modelHealth is what the model knows of the errors of one session.
type modelHealth struct {
	// By function, since the session's last other answer.
	errors, timeouts map[string]int

	failing   []string // as last listed
	heldSlots int      // likewise
	mayHold   bool     // the present fact is an error for which a slot may be held
	holdsEnd  time.Time
}

type functionOwner struct{ function, owner string }

// modelRules is the evidence on which the rules may act, and counts how often they have.
type modelRules struct {
	successes    map[string]int
	wastedStarts map[functionOwner]int
	overloadEnds map[functionOwner]time.Time

	reorderings, holds int
}

func newModelRules() modelRules {
	return modelRules{
		successes: map[string]int{}, wastedStarts: map[functionOwner]int{}, overloadEnds: map[functionOwner]time.Time{},
	}
}

func (j *job) timeLimit() time.Duration { return j.t.Deadline.Sub(j.accepted) }

func (j *job) isLateAt(t time.Time) bool { return t.Sub(j.accepted) > j.timeLimit()/2 }

func (b *model) isAtDeadline(j *job) bool { return j.t.Deadline.Sub(b.now) <= j.timeLimit()/20 }

// noteAnswer records the answer of the current attempt of j.
func (b *model) noteAnswer(j *job, f *task.Failure) {
	p, function := b.session(j.current.ses), j.t.Function
	isReturn := f != nil && f.Reason == task.ReasonCancelled && f.Retry
	switch {
	case f == nil:
		b.rules.successes[function]++
		fallthrough
	case isReturn:
		p.errors[function], p.timeouts[function] = 0, 0
	case b.isAtDeadline(j):
		b.noteTimeout(j)
	case f.Reason != "HANDLER_ERROR" && f.Reason != task.ReasonCancelled:
		p.errors[function], p.timeouts[function] = 0, 0
	case !p.draining && !b.big(&j.t):
		p.errors[function]++
		p.mayHold = p.errors[function]+p.timeouts[function] >= 5 && b.rules.successes[function] > 0
	}
}

// noteTimeout records that the caller of j has left, or that its time is up, during its current attempt.
func (b *model) noteTimeout(j *job) {
	if waited, ran := j.since.Sub(j.accepted), b.now.Sub(j.since); waited <= ran {
		b.session(j.current.ses).timeouts[j.t.Function]++
		return
	}
	if b.isAtDeadline(j) && j.attempt == 1 {
		of := functionOwner{j.t.Function, j.t.Owner}
		b.rules.wastedStarts[of]++
		if ends := b.now.Add(10 * j.timeLimit()); b.rules.wastedStarts[of] >= 8 && ends.After(b.rules.overloadEnds[of]) {
			b.rules.overloadEnds[of] = ends
		}
	}
}

// mayOvertake reports whether overload lets j start before the first of its queue.
func (b *model) mayOvertake(j *job) bool {
	if b.opt.NoOverloadReordering || !b.now.Before(b.rules.overloadEnds[functionOwner{j.t.Function, j.t.Owner}]) {
		return false
	}
	if j.isLateAt(b.now) || b.big(&j.t) || j.losses > 1 {
		return false
	}
	queue := slices.DeleteFunc(slices.Clone(b.waiting[j.t.Function]), func(w *job) bool { return !b.sameQueue(w, j) })
	givesItsTurn := func(w *job) bool { return b.isFirst(w) && w.isLateAt(b.now) }
	isNewer := func(w *job) bool { return b.goesBefore(j, w) && w.timeLimit() <= j.timeLimit() }
	b.rules.reorderings++
	return slices.ContainsFunc(queue, givesItsTurn) && !slices.ContainsFunc(queue, isNewer)
}

// checkHealth verifies which sessions are listed as failing, and their held slots.
func (b *model) checkHealth(s *State) {
	for _, info := range s.Sessions(b.now, "", "", 1000, 0) {
		p := b.session(s.FindSession(info.WorkerID))
		for _, function := range p.offers {
			errors, timeouts := p.errors[function], p.timeouts[function]
			failing := slices.Contains(info.Failing, function)
			if failing && errors+timeouts < 5 || !failing && errors >= 5 {
				b.fail("%s is failing for %s: %v, after %d errors and %d timeouts",
					p.worker, function, failing, errors, timeouts)
			}
		}
		if !b.opt.NoFailingWorkerAvoidance {
			for _, function := range slices.Concat(p.failing, info.Failing) {
				delete(b.taskCounts[function], p.ses)
			}
		}
		if more := info.HeldSlots - p.heldSlots; more > 0 {
			if more > 1 || !p.mayHold || b.opt.NoFailingWorkerAvoidance {
				b.fail("%d more slots of %s are held without a cause", more, p.worker)
			}
			p.holdsEnd = b.now.Add(10 * time.Second)
			b.rules.holds++
		}
		p.failing, p.heldSlots, p.mayHold = info.Failing, info.HeldSlots, false
	}
}

// badDayStep is step with more calls than the workers finish. The first worker fails nearly all of its tasks.
func (x *schedule) badDayStep() {
	switch n := x.pick(100); {
	case len(x.programs) < 3:
		x.join()
	case n < 45:
		x.submit()
	case n < 68:
		x.answer()
	case n < 94:
		x.model.now = x.model.now.Add(time.Duration(x.pick(20)) * time.Millisecond)
		x.tickNow()
	default:
		x.step()
	}
}

func TestSimulation_BadDays_RulesActOnlyWithCause(t *testing.T) {
	reordered, held, seeds := 0, 0, testkit.Scale(40, 1000)
	for seed := range uint64(seeds) {
		x := newSchedule(rand.New(rand.NewPCG(seed, 8)).IntN)
		o := x.s.Options()
		o.NoOverloadReordering, o.NoFailingWorkerAvoidance = seed%8 == 1, seed%8 == 2
		x.s, x.model, x.badDay = New(o), newModel(o, start), true
		if report := x.run(800); report != "" {
			t.Fatalf("seed %d:\n%s", seed, report)
		}
		reordered += min(x.model.rules.reorderings, 1)
		held += min(x.model.rules.holds, 1)
	}
	t.Logf("of %d seeds, %d have reordered calls, and %d have held slots", seeds, reordered, held)
	if min(reordered, held) < seeds/5 {
		t.Error("too few seeds have reached each rule")
	}
}
