package balance

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"reparto/internal/core/balance/clock"
	"reparto/internal/core/balance/measure"
	"reparto/internal/core/task"
)

// PoolFacts says what delays the tasks of a function at one moment, and what costs it calls.
type PoolFacts struct {
	Function string
	Paused   bool
	Queue    QueueFacts
	// WorkersPaused says that no worker takes its tasks, and some have paused.
	WorkersPaused bool
	// LacksRelay says that it is a route with workers, of which none can take its relayed calls.
	LacksRelay bool
	// LastWorker is nil unless it has no worker, and some balancer has seen the last one leave.
	LastWorker *Departure
	// HasUnusedSettings says that it is paused or has limits, and that no worker offers it.
	HasUnusedSettings bool

	// Unserved says that it has lost calls lately, and is still paused or without a worker.
	Unserved bool
	// TimesOut says that many of its latest calls have timed out.
	TimesOut bool
	// ReachedMaxWait is its task.FunctionLimits.MaxWait if that has ended a call lately, and otherwise 0.
	ReachedMaxWait time.Duration
	// FailingWorkers has up to maxFailingFacts workers at which FailingStreak tasks have failed in a row, while other
	// workers have succeeded. None of them drains.
	FailingWorkers []Failing
	// ServerErrors and DenyingServers describe its HTTP servers. ServerErrors leaves out what Failing or FailingWorkers
	// explain.
	ServerErrors   []measure.ServerErrors
	DenyingServers []measure.ServerDenials

	// Each of these is nil unless it is so.
	Overloaded   *Overloaded
	TooManySlots *TooManySlots
	Refusing     *Refusing
	Denied       *measure.Denials
	// Failing says that some worker has a streak, and that no worker has succeeded since. So it names no worker.
	Failing *Failing
}

// QueueFacts describes the queued tasks of a function. It is zero if there are none.
type QueueFacts struct {
	// Tasks counts all, and Limited those that wait for a limit.
	Tasks, Limited int
	LongestWait    time.Duration
	// Growth is by how many tasks it has grown in about half a minute; see measure.Trend.
	Growth int
	// ExampleID is one of the tasks; empty if all are cold.
	ExampleID string
	// HasWorker says that a worker of this balancer offers the function, even if that one drains. One that has paused
	// does not count.
	HasWorker bool
	Oversized task.Oversized
	// HeldSlots is nil unless that is why some of the tasks wait.
	HeldSlots *HeldSlots
	// PausedWorker is the ID of a paused worker for which tagged tasks wait, or empty.
	PausedWorker string
}

// Overloaded says that the calls of a function start too late for their callers.
type Overloaded struct {
	// Waited is how long the latest such call was queued.
	Waited time.Duration
	// HungUp says that its caller left before its time limit.
	HungUp bool
	// MaxWait would have left that call the time to finish; see curingMaxWait.
	MaxWait time.Duration
}

// TooManySlots says that the calls of a function wait inside their workers until their callers have left.
type TooManySlots struct {
	// WorkerID and Slots describe one of these workers.
	WorkerID string
	Slots    int
	// Alone is the mean time of a success at an idle worker, and Lately that of the latest successes.
	Alone, Lately time.Duration
	// MaxRunning estimates how many calls all its workers really run at once. MaxWait is as in Overloaded.
	MaxRunning int
	MaxWait    time.Duration
}

// Refusing says that a limit or a full queue has refused most calls of the last minute, the latest just now.
type Refusing struct {
	Refused, Calls int
	// Latest is nil if it is no longer kept.
	Latest *RecentError
}

// Failing describes a streak of errors or timeouts.
type Failing struct {
	WorkerID string
	// PassedOver says that the worker now gets fewer tasks than the others.
	PassedOver bool
	// Latest is nil if it is no longer kept.
	Latest *RecentError
}

const (
	maxFailingFacts = 101
	// fewRefusals is the most that says nothing about a function.
	fewRefusals = 9
)

// Facts examines up to limit functions in order of name, beginning after the given name. It returns the facts of those
// that have queued tasks, trouble or unused settings, and the name after which to go on; "" at the end.
// QueueFacts.Growth needs a call every few seconds.
func (p *Pools) Facts(now time.Time, after string, limit int) (all []PoolFacts, next string) {
	examined := 0
	for name, f := range p.core.functionsInOrder.After(after) {
		facts := p.factsOf(now, f)
		hasBadAnswers := len(facts.ServerErrors)+len(facts.DenyingServers) > 0
		hasTrouble := facts.TimesOut || facts.HasKnownTrouble() || hasBadAnswers
		if facts.Queue.Tasks > 0 || hasTrouble || facts.HasUnusedSettings {
			all = append(all, facts)
		}
		examined++
		if examined == limit {
			return all, name
		}
	}
	return all, ""
}

// HasKnownTrouble reports whether the function has some trouble whose cause is known, unlike that of TimesOut.
func (f *PoolFacts) HasKnownTrouble() bool {
	isFailing := f.Failing != nil || len(f.FailingWorkers) > 0
	isRefused := f.Refusing != nil || f.Denied != nil
	return f.Unserved || f.LacksCapacity() || isFailing || isRefused
}

// LacksCapacity reports whether calls are lost because they wait for too long, at the balancer or in the workers.
func (f *PoolFacts) LacksCapacity() bool {
	return f.Overloaded != nil || f.TooManySlots != nil || f.ReachedMaxWait > 0
}

func (p *Pools) factsOf(now time.Time, f *function) PoolFacts {
	t := &f.pool.troubles
	facts := PoolFacts{Function: f.name, Paused: f.paused, Queue: f.queueFacts(now)}
	facts.FailingWorkers, facts.Failing = p.failingOf(now, f)
	facts.WorkersPaused, facts.LacksRelay = f.workersHavePaused(), f.lacksRelay()
	hasSettings := f.paused || f.queue.limits != nil
	facts.HasUnusedSettings = hasSettings && f.ring.Len() == 0
	if f.isUnserved() {
		facts.Unserved, facts.LastWorker = t.unserved.isOn(now), p.departureOf(now, f)
		return facts
	}
	if f.isOverloaded(now) {
		facts.Overloaded = new(t.overload)
	}
	if t.tooManySlots.isOn(now) && f.running > busyWorker { // with fewer, no call waits inside a worker
		facts.TooManySlots = new(t.slots)
	}
	if t.maxWait.isOn(now) {
		facts.ReachedMaxWait = f.maxWait()
	}
	facts.TimesOut = t.hasTimeouts(now)
	facts.Refusing = p.refusingOf(now, f)
	p.addServerFacts(now, f, &facts)
	return facts
}

func (f *function) queueFacts(now time.Time) QueueFacts {
	growth := f.pool.trend.Note(now, f.queue.len)
	if f.queue.len == 0 {
		return QueueFacts{}
	}
	facts := QueueFacts{
		Tasks: f.queue.len, Limited: f.queue.limited(), LongestWait: f.queue.longestWait(now), Growth: growth,
		ExampleID: f.queue.exampleID(), Oversized: f.oversized(), HeldSlots: f.heldSlots(now),
	}
	for _, ses := range f.ring.Members {
		if !ses.remote() && !ses.paused {
			facts.HasWorker = true
			break
		}
	}
	facts.PausedWorker = f.queue.pausedTarget()
	return facts
}

// pausedTarget returns the least ID of a paused worker of this balancer for which tagged tasks wait, or "".
func (s *fairQueue) pausedTarget() (workerID string) {
	for _, t := range s.targets {
		if ses := t.local(); ses != nil && ses.paused {
			workerID = min(cmp.Or(workerID, ses.WorkerID), ses.WorkerID)
		}
	}
	return workerID
}

// exampleID returns the ID of a task at the head of a queue, or "".
func (s *fairQueue) exampleID() string {
	for _, k := range s.activeKeys {
		for _, q := range k.each {
			if q.head != nil && q.head.task.ID != "" {
				return q.head.task.ID
			}
		}
		for _, l := range k.lanes() {
			return l.next().task.ID
		}
	}
	return ""
}

func (p *Pools) refusingOf(now time.Time, f *function) *Refusing {
	t := &f.pool.troubles
	if !t.refusing.isOn(now) {
		return nil
	}
	refused, calls := t.refusals.Counts(now)
	if refused <= max(fewRefusals, calls/2) {
		return nil
	}
	facts := &Refusing{Refused: refused, Calls: calls}
	for _, g := range p.CallErrors(now, f.name) {
		if g.Latest.Outcome == measure.CallRefused {
			facts.Latest = &RecentError{Error: g.Latest, Ago: now.Sub(g.Last)}
			break
		}
	}
	return facts
}

// failingOf returns the failing workers of f that take tasks. If there is none, the function is failing as long
// as no worker has succeeded since the latest error of a streak. For streaks with one key, see keyOutage.
func (p *Pools) failingOf(now time.Time, f *function) (workers []Failing, function *Failing) {
	if !p.core.Failing.mayHaveMarks() {
		return nil, nil
	}
	var lastSuccess, lastUnblamed time.Time
	var unblamed *RecentError
	for _, ses := range f.ring.Members {
		o := ses.offerOf(f)
		lastSuccess = clock.Later(lastSuccess, o.lastSuccessTime(ses))
		lastError := ses.joined.Add(o.streak.last)
		switch {
		case !ses.takesTasks():
		case o.mark == workerFailing && len(workers) < maxFailingFacts:
			workers = append(workers, Failing{ses.WorkerID, f.ring.PassesOver(), p.lastError(now, ses, o)})
		case o.mark == functionFailing && lastError.After(lastUnblamed):
			lastUnblamed, unblamed = lastError, p.lastError(now, ses, o)
		}
	}
	if len(workers) > 0 {
		return workers, nil
	}
	if lastUnblamed.After(lastSuccess) {
		return nil, &Failing{Latest: unblamed}
	}
	if ses, o := f.keyOutage(); o != nil {
		return nil, &Failing{Latest: p.lastError(now, ses, o)}
	}
	return nil, nil
}

// HungHandlers describes the handlers of one worker that have not returned after they were asked to stop.
type HungHandlers struct {
	WorkerID    string
	Hung, Slots int
	// Function is that of the handler that was asked first, and For says how long ago.
	Function string
	For      time.Duration
	// WaitingTaskID is a task whose next attempt waits for one of them, or empty. If it is set, Function is its function.
	WaitingTaskID string
}

// HungHandlers returns up to limit workers of this balancer that have such handlers, in order of ID.
func (p *Pools) HungHandlers(now time.Time, limit int) (all []HungHandlers) {
	for _, ses := range p.core.sessions.byWorker {
		if h := ses.hungHandlers(now); h.Hung > 0 && !ses.remote() {
			all = append(all, h)
		}
	}
	slices.SortFunc(all, func(a, b HungHandlers) int { return strings.Compare(a.WorkerID, b.WorkerID) })
	return all[:min(len(all), limit)]
}

func (ses *Session) hungHandlers(now time.Time) HungHandlers {
	h := HungHandlers{WorkerID: ses.WorkerID, Slots: ses.Slots}
	for _, a := range ses.assignments {
		if !a.stuck(now) {
			continue
		}
		h.Hung++
		id, function := a.names()
		since := now.Sub(a.extra.cancelled)
		switch {
		case h.WaitingTaskID != "":
		case a.entry != nil && a.entry.current == a && a.entry.awaitsHandler():
			h.WaitingTaskID, h.Function = id, function
		case since > h.For:
			h.Function = function
		}
		h.For = max(h.For, since)
	}
	return h
}

// maxSlotUseSessions limits how many workers SlotUse examines.
const maxSlotUseSessions = 100

// SlotUse says what occupies the busy workers of a function.
func (p *Pools) SlotUse(now time.Time, function string) SlotUse {
	f := p.core.functions[function]
	if f == nil {
		return SlotUse{}
	}
	var busy []*Session
	for _, ses := range f.ring.Members {
		if !ses.remote() && ses.takesTasks() && ses.free() <= 0 {
			busy = append(busy, ses)
		}
		if len(busy) == maxSlotUseSessions {
			break
		}
	}
	return largestSlotUse(now, busy)
}
