package balance

import (
	"maps"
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

// modelHealth is what the model knows of the errors and the link of one session.
type modelHealth struct {
	streaks map[string]*modelStreak // by function

	failing    []string       // as last listed
	holds      map[string]int // by function, as last seen
	mayHold    string         // the present fact is an error of this function, for which a slot may be held
	holdsEnd   time.Time
	hadTrouble bool // it has ever been failing, or has had a hold
	hadSetback bool // one of its attempts has ended without a result
	joinedLate bool // tasks were running when it joined

	congested bool
}

// modelStreak is what has happened since a session's last other answer.
type modelStreak struct {
	erred              map[string]bool // the IDs of the tasks
	keys               map[string]bool // of those tasks
	timeouts           int
	successesBefore    int // of the function
	keySuccessesBefore int // of the first task's key
	lastError          time.Time
}

func newModelHealth() modelHealth {
	return modelHealth{streaks: map[string]*modelStreak{}, holds: map[string]int{}}
}

func (b *model) streakOf(p *modelSession, j *job) *modelStreak {
	function := j.t.Function
	if p.streaks[function] == nil {
		p.streaks[function] = &modelStreak{
			erred: map[string]bool{}, keys: map[string]bool{}, successesBefore: b.rules.successes[function],
			keySuccessesBefore: b.rules.keySuccesses[[2]string{function, j.t.Key}],
		}
	}
	return p.streaks[function]
}

func (k *modelStreak) mayBeComplete() bool { return k != nil && len(k.erred)+k.timeouts >= 5 }

// onlyKey returns the key that all errors have had, or "". The model does not know which timeouts have counted.
func (k *modelStreak) onlyKey() string {
	if k == nil || len(k.keys) != 1 || k.timeouts > 0 {
		return ""
	}
	return slices.Collect(maps.Keys(k.keys))[0]
}

func (p *modelSession) mostHolds() (most int) {
	for _, n := range p.holds {
		most = max(most, n)
	}
	return most
}

func (p *modelSession) heldSlots() int { return min(p.mostHolds(), p.slots-len(p.held)) }

type functionOwner struct{ function, owner string }

// modelRules is the evidence on which the rules may act, and counts how often they have.
type modelRules struct {
	successes    map[string]int
	keySuccesses map[[2]string]int // by function and key
	wastedStarts map[functionOwner]int
	overloadEnds map[functionOwner]time.Time

	reorderings, holds, blames, movedKeys, returnedKeys, congestedStarts int
}

func newModelRules() modelRules {
	return modelRules{
		successes: map[string]int{}, wastedStarts: map[functionOwner]int{}, overloadEnds: map[functionOwner]time.Time{},
		keySuccesses: map[[2]string]int{},
	}
}

func (j *job) timeLimit() time.Duration { return j.t.Deadline.Sub(j.accepted) }

func (j *job) isLateAt(t time.Time) bool { return t.Sub(j.accepted) > j.timeLimit()/2 }

func (b *model) isAtDeadline(j *job) bool { return j.t.Deadline.Sub(b.now) <= j.timeLimit()/20 }

// noteAnswer records the answer of the current attempt of j.
func (b *model) noteAnswer(j *job, f *task.Failure) {
	p, function := b.session(j.current.ses), j.t.Function
	p.hadSetback = p.hadSetback || f != nil
	isReturn := f != nil && f.Reason == task.ReasonCancelled && f.Retry
	switch {
	case f == nil:
		b.rules.successes[function]++
		b.rules.keySuccesses[[2]string{function, j.t.Key}]++
		fallthrough
	case isReturn:
		delete(p.streaks, function)
	case b.isAtDeadline(j):
		b.noteTimeout(j)
	case f.Reason != "HANDLER_ERROR" && f.Reason != task.ReasonCancelled:
		delete(p.streaks, function)
	case !p.draining && !b.big(&j.t):
		k := b.streakOf(p, j)
		k.erred[j.t.ID], k.keys[j.t.Key], k.lastError = true, true, b.now
		if k.mayBeComplete() && b.rules.successes[function] > 0 {
			p.mayHold = function
		}
	}
}

// noteTimeout records that the caller of j has left, or that its time is up, during its current attempt.
func (b *model) noteTimeout(j *job) {
	b.session(j.current.ses).hadSetback = true
	if waited, ran := j.since.Sub(j.accepted), b.now.Sub(j.since); waited <= ran {
		b.streakOf(b.session(j.current.ses), j).timeouts++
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
	ends := b.rules.overloadEnds[functionOwner{j.t.Function, j.t.Owner}]
	if b.opt.NoOverloadReordering || ends.IsZero() || b.big(&j.t) || j.losses > 1 {
		return false
	}
	queue := slices.DeleteFunc(slices.Clone(b.waiting[j.t.Function]), func(w *job) bool { return !b.sameQueue(w, j) })
	givesItsTurn := func(w *job) bool { return b.isFirst(w) && w.isLateAt(b.now) }
	isNewer := func(w *job) bool { return b.goesBefore(j, w) && w.timeLimit() <= j.timeLimit() }
	b.rules.reorderings++
	isNewest := b.now.Before(ends) && !j.isLateAt(b.now) && !slices.ContainsFunc(queue, isNewer)
	isNoLeftover := func(w *job) bool {
		return b.goesBefore(w, j) && (!w.accepted.Before(ends) || b.now.Sub(w.accepted) <= j.timeLimit()*7/10)
	}
	return slices.ContainsFunc(queue, givesItsTurn) && (isNewest || !slices.ContainsFunc(queue, isNoLeftover))
}

// checkHealth verifies the marks and the holds of the sessions.
func (b *model) checkHealth(s *State) {
	for _, info := range s.Sessions(b.now, "", "", 1000, 0) {
		p := b.session(s.FindSession(info.WorkerID))
		for _, o := range p.ses.offers {
			b.checkMark(p, &o, slices.Contains(info.Failing, o.fn.name))
			b.checkKey(p, &o)
			b.checkHolds(p, &o)
		}
		if !b.opt.NoFailingWorkerAvoidance {
			for _, function := range slices.Concat(p.failing, info.Failing) {
				delete(b.taskCounts[function], p.ses)
			}
		}
		p.failing, p.mayHold = info.Failing, ""
		p.hadTrouble = p.hadTrouble || len(p.failing) > 0 || p.mostHolds() > 0
	}
}

func (b *model) checkMark(p *modelSession, o *offer, listed bool) {
	function := o.fn.name
	k := p.streaks[function]
	switch {
	case o.mark != unmarked && !k.mayBeComplete():
		b.fail("%s is marked for %s without a streak: %+v", p.worker, function, k)
	case o.mark == unmarked && k != nil && len(k.erred) >= 5 && b.now.Sub(k.lastError) < time.Minute:
		b.fail("%s is not marked for %s after %+v", p.worker, function, k)
	case listed && b.rules.successes[function]-k.successesBefore < 4:
		b.fail("%s is failing for %s, although other workers have hardly succeeded meanwhile", p.worker, function)
	case listed:
		b.rules.blames++
	}
}

// checkKey verifies that only a streak with one key moves a key, and that it blames no worker before that key succeeds.
func (b *model) checkKey(p *modelSession, o *offer) {
	function := o.fn.name
	k := p.streaks[function]
	if o.mark == unmarked {
		return
	}
	key := k.onlyKey()
	hasSucceeded := b.rules.keySuccesses[[2]string{function, key}] > k.keySuccessesBefore
	switch {
	case o.mark.blamesKey() && (len(k.keys) > 1 || k.keys[""]):
		b.fail("%s blames a key of %s after errors of %v", p.worker, function, k.keys)
	case key != "" && o.mark != keyMoved && !hasSucceeded:
		b.fail("%s has the mark %d for %s, although the key %s has succeeded nowhere", p.worker, o.mark, function, key)
	case o.mark == keyMoved:
		b.rules.movedKeys++
		p.hadTrouble = true
		delete(b.taskCounts, function)
	case o.mark == keyReturned:
		b.rules.returnedKeys++
	}
}

func (b *model) checkHolds(p *modelSession, o *offer) {
	function := o.fn.name
	if more := o.holds.slots - p.holds[function]; more > 0 {
		if more > 1 || p.mayHold != function || b.opt.NoFailingWorkerAvoidance {
			b.fail("%d more slots of %s are held against %s without a cause", more, p.worker, function)
		}
		p.holdsEnd = b.now.Add(10 * time.Second)
		b.rules.holds++
	}
	p.holds[function] = o.holds.slots
}

// checkCongestion verifies that a congested session gets a task only if no healthy one is free for it.
func (b *model) checkCongestion(j *job, p *modelSession) {
	if !p.congested {
		return
	}
	b.rules.congestedStarts++
	for _, other := range b.sessions {
		mayTake := other.freeFor(j.t.Function) && slices.Contains(other.offers, j.t.Function)
		isOrdinary := j.losses < 2 && !b.big(&j.t) // others may be assigned before a session becomes eligible
		if mayTake && isOrdinary && !other.congested && !other.hadTrouble {
			b.fail("%s was assigned to %s, which is congested, while %s is free", j.t.ID, p.worker, other.worker)
		}
	}
}

// toggleCongestion slows the link of a session down, or clears it.
func (x *schedule) toggleCongestion() {
	if len(x.model.sessions) == 0 {
		return
	}
	p := x.model.sessions[x.pick(len(x.model.sessions))]
	p.congested = !p.congested
	x.note("congested %s: %v", p.worker, p.congested)
	p.ses.SetCongested(p.congested)
	for _, counts := range x.model.taskCounts {
		delete(counts, p.ses)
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
	case n < 95:
		x.toggleCongestion()
	default:
		x.step()
	}
}

func TestSimulation_BadDays_RulesActOnlyWithCause(t *testing.T) {
	reordered, held, blamed, congested, seeds := 0, 0, 0, 0, testkit.Scale(40, 1000)
	for seed := range uint64(seeds) {
		x := newSchedule(rand.New(rand.NewPCG(seed, 8)).IntN)
		o := x.s.Options()
		o.NoOverloadReordering, o.NoFailingWorkerAvoidance = seed%8 == 1, seed%8 == 2
		x.s, x.badDay = New(o), true
		x.model = newModel(x.s, start)
		if report := x.run(800); report != "" {
			t.Fatalf("seed %d:\n%s", seed, report)
		}
		reordered += min(x.model.rules.reorderings, 1)
		held += min(x.model.rules.holds, 1)
		blamed += min(x.model.rules.blames, 1)
		congested += min(x.model.rules.congestedStarts, 1)
	}
	t.Logf("of %d seeds, %d have reordered calls, %d have held slots, %d have blamed a worker, and %d have used a slow link",
		seeds, reordered, held, blamed, congested)
	if min(reordered, held, congested) < seeds/5 || blamed < seeds/10 {
		t.Error("too few seeds have reached each rule")
	}
}

func TestSimulation_BadDaysWithKeys_KeysMoveOnlyWithCause(t *testing.T) {
	moved, returned, blamed, seeds := 0, 0, 0, testkit.Scale(60, 300)
	for seed := range uint64(seeds) {
		x := newSchedule(rand.New(rand.NewPCG(seed, 10)).IntN)
		o := x.s.Options()
		o.MaxQueuedTasks, o.MaxFunctionQueuedTasks, o.MaxFunctionQueuedBytes, o.MaxBytes = 0, 0, 0, 0
		x.s, x.badDay, x.hasSettings = New(o), true, true
		x.model = newModel(x.s, start)
		x.setSettings("a", task.FunctionLimits{Balance: task.Balance(seed % 3)})
		if report := x.run(800); report != "" {
			t.Fatalf("seed %d:\n%s", seed, report)
		}
		moved += min(x.model.rules.movedKeys, 1)
		returned += min(x.model.rules.returnedKeys, 1)
		blamed += min(x.model.rules.blames, 1)
	}
	t.Logf("of %d seeds, %d have moved a key, %d have let it return, and %d have blamed a worker",
		seeds, moved, returned, blamed)
	if min(moved, returned, blamed) < seeds/30 {
		t.Error("too few seeds have reached each mark")
	}
}
