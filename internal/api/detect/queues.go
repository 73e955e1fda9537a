package detect

import (
	"maps"
	"slices"
	"time"

	"reparto/gen/reason"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/problem"
)

const (
	// longWait is the wait from which a queued task is a problem.
	longWait = 30 * time.Second
	// A queue that grows is a problem once it has gained leastGrowth tasks, and one of them has waited for growingWait.
	leastGrowth = 10
	growingWait = 5 * time.Second
	// maxOccupants is for how many functions a round finds out what holds their workers' slots.
	maxOccupants = 8
	// questionRounds is the least number of rounds between two questions to the other balancers, and before the first.
	// strandedRounds is the delay of the problems that their answers show. By default that is 35 s: during a deploy, the
	// workers may stay with the old balancer until its drain timeout.
	questionRounds, strandedRounds = 4, 7
)

// queueDetector says why queued tasks wait. It is the one place that decides whether they lack a worker.
type queueDetector struct {
	balancer Balancer
	interval time.Duration // of the rounds of Monitor.Run

	// workerless has since when the queued tasks of a function have had no worker, for up to problem.MaxOfAKind+1.
	workerless map[string]time.Time
	// elsewhere is the answer of the other balancers to the latest question.
	elsewhere workersElsewhere
	// roundsInNeed counts the rounds in a row in which the balancer or some of its tasks have had no worker.
	roundsInNeed int
}

// queueRound is one pass of a queueDetector over all functions.
type queueRound struct {
	*queueDetector
	found      problem.Findings
	nodes      []dispatch.NodeInfo
	stillLacks map[string]time.Time // the next queueDetector.workerless
	occupants  int
}

func (d *queueDetector) begin(found problem.Findings, nodes []dispatch.NodeInfo) *queueRound {
	return &queueRound{queueDetector: d, found: found, nodes: nodes, stillLacks: map[string]time.Time{}}
}

func (r *queueRound) end(info dispatch.Info) {
	r.workerless = r.stillLacks
	isStranded := len(r.found[problem.Stranded]) > 0
	if info.Sessions == 0 && r.elsewhere.any && !isStranded && !info.Draining {
		r.found.Add(problem.Fact{Kind: problem.NoWorkersHere, Delay: (strandedRounds - questionRounds) * r.interval})
	}
}

func (r *queueRound) detect(pool *dispatch.PoolFacts) {
	q := &pool.Queue
	if q.Tasks == 0 {
		return
	}
	if t := q.Oversized; t.TaskID != "" && !pool.Paused {
		details := problem.Details("task_id", t.TaskID, "bytes", t.Bytes, "limit", t.Most)
		r.found.Add(problem.Fact{Kind: problem.Oversized, Function: pool.Function, Details: details})
	}
	isGrowing := q.Growth >= leastGrowth && q.LongestWait >= growingWait
	switch {
	case !pool.Paused && !q.HasWorker && !r.isOfferedByLink(pool.Function):
		r.lacksWorker(pool)
	case q.PausedWorker != "" && !pool.Paused:
		f := waiting(problem.SessionsWait, pool)
		f.Subject = q.PausedWorker
		r.found.Add(f)
	case q.HeldSlots != nil:
		held := q.HeldSlots
		f := waiting(problem.SlotsHeld, pool, "slots", held.Slots, "held_for", problem.Rounded(held.For))
		f.Subject = held.WorkerID
		r.found.Add(f)
	case pool.Unserved, pool.LacksCapacity(): // that problem has the same cause, and the better remedy
	case pool.Paused:
		r.found.Add(waiting(problem.Paused, pool))
	case isGrowing:
		r.found.Add(waiting(problem.QueueGrowing, pool, "growth", q.Growth, "limited", q.Limited > 0))
	case q.LongestWait >= longWait && q.Oversized.TaskID == "":
		f := waiting(problem.LongWait, pool, append(r.occupant(pool), "limited", q.Limited > 0)...)
		f.For = q.LongestWait - longWait
		r.found.Add(f)
	}
}

// waiting returns a fact about the queue of a function.
func waiting(kind problem.Kind, pool *dispatch.PoolFacts, more ...any) problem.Fact {
	q := &pool.Queue
	details := append([]any{"task_id", q.ExampleID, "count", q.Tasks, "waited", problem.Rounded(q.LongestWait)}, more...)
	return problem.Fact{Kind: kind, Function: pool.Function, Details: problem.Details(details...)}
}

// isOfferedByLink reports whether a worker of a linked balancer offers the function, even if it has no free slot.
func (r *queueRound) isOfferedByLink(function string) bool {
	return slices.ContainsFunc(r.nodes, func(n dispatch.NodeInfo) bool {
		if n.Link == nil {
			return false
		}
		_, isOffered := n.Link.Free[function]
		return isOffered
	})
}

func (r *queueRound) lacksWorker(pool *dispatch.PoolFacts) {
	if len(r.stillLacks) > problem.MaxOfAKind {
		return
	}
	since, isKnown := r.workerless[pool.Function]
	if !isKnown {
		since = time.Now()
	}
	r.stillLacks[pool.Function] = since
	f := waiting(problem.NoWorker, pool, append(absence(pool), "reason", reason.NoWorker)...)
	f.For = time.Since(since)
	if slices.Contains(r.elsewhere.functions, pool.Function) {
		f.Kind, f.Delay = problem.Stranded, strandedRounds*r.interval
	}
	if f.Kind == problem.Stranded || !pool.Unserved { // that problem says the same
		r.found.Add(f)
	}
}

// occupant returns the details of a function that has long held the slots for which the tasks wait, if there is one.
func (r *queueRound) occupant(pool *dispatch.PoolFacts) []any {
	if pool.Queue.Limited > 0 || r.occupants == maxOccupants {
		return nil
	}
	r.occupants++
	use := r.balancer.Facts().SlotUse(pool.Function)
	if use.Longest < longWait {
		return nil
	}
	return []any{"occupant", use.Function, "occupied_for", problem.Rounded(use.Longest)}
}

// question counts a round of Monitor.Run. It reports whether to ask the other balancers for the workers of some
// functions now.
func (d *queueDetector) question(info dispatch.Info) (functions []string, isDue bool) {
	if len(d.workerless) == 0 && info.Sessions > 0 {
		d.roundsInNeed, d.elsewhere = 0, workersElsewhere{}
		return nil, false
	}
	d.roundsInNeed++
	return slices.Collect(maps.Keys(d.workerless)), d.roundsInNeed%questionRounds == 0
}
