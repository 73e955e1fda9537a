package balance_test

import (
	"math"
	"slices"
	"testing"
	"time"

	"reparto/internal/core/balance"
	"reparto/internal/core/task"
	"reparto/internal/test/testkit"
)

// troubleKind names one of the troubles in a PoolFacts.
type troubleKind string

const (
	overloaded      troubleKind = "overloaded"
	tooManySlots    troubleKind = "too many slots"
	maxWait         troubleKind = "max-wait"
	functionFailing troubleKind = "function failing"
	workerFailing   troubleKind = "worker failing"
	unserved        troubleKind = "unserved"
	refusing        troubleKind = "refusing"
	timeouts        troubleKind = "timeouts"
)

// sighted is one trouble of a function.
type sighted struct {
	kind troubleKind
	*balance.PoolFacts
	balance.Failing // for the two kinds of failing
}

// troublesOf returns the present troubles of all functions.
func troublesOf(s *balance.State, now time.Time) (all []sighted) {
	facts, _ := s.Pools.Facts(now, "", math.MaxInt)
	for i := range facts {
		f := &facts[i]
		for _, t := range []struct {
			kind troubleKind
			is   bool
		}{
			{overloaded, f.Overloaded != nil}, {tooManySlots, f.TooManySlots != nil}, {maxWait, f.ReachedMaxWait > 0},
			{unserved, f.Unserved}, {refusing, f.Refusing != nil}, {timeouts, f.TimesOut && !f.HasKnownTrouble()},
		} {
			if t.is {
				all = append(all, sighted{kind: t.kind, PoolFacts: f})
			}
		}
		if f.Failing != nil {
			all = append(all, sighted{functionFailing, f, *f.Failing})
		}
		for _, w := range f.FailingWorkers {
			all = append(all, sighted{workerFailing, f, w})
		}
	}
	return all
}

// A sighting is what an operator sees of a pool at one moment.
type sighting struct {
	at       float64
	problems []sighted
	workers  []balance.SessionInfo // of f, the worst first
}

// watch runs a pool, and looks at it once a second until after its end.
func (p pool) watch(t *testing.T, seed uint64) (seen []sighting) {
	t.Helper()
	p.prepare = func(r *poolRun) {
		for at := 1.0; at < p.seconds+330; at++ {
			r.after(at, func() {
				problems := troublesOf(r.s, r.time())
				workers, _ := r.s.Pools.Workers(r.time(), "f", 10)
				seen = append(seen, sighting{at, problems, workers})
			})
		}
	}
	p.run(t, seed)
	return seen
}

func (s sighting) has(kind troubleKind) bool {
	return slices.ContainsFunc(s.problems, func(p sighted) bool { return p.kind == kind })
}

func (s sighting) hasAny() bool { return len(s.problems) > 0 }

// shareOf returns the share of the sightings between two times for which a condition holds.
func shareOf(seen []sighting, from, to float64, holds func(sighting) bool) float64 {
	all, held := 0, 0
	for _, s := range seen {
		if s.at >= from && s.at < to {
			all++
			if holds(s) {
				held++
			}
		}
	}
	return float64(held) / float64(all)
}

// badDay returns a pool with calm callers for 400 s, and these too from 30 s to 300 s.
func badDay(slots int, excess callers) pool {
	excess.from, excess.to = 30, 300
	p := poolOf(slots, uniformTime, callers{rate: 1, timeout: 8}, excess).with(withLock)
	p.seconds = 400
	return p
}

func TestFacts_BadDays_AreNamedWhileTheyLast(t *testing.T) {
	sick := func(p *pool) { p.trouble.from, p.trouble.to = 30, 300 }
	calm := callers{rate: 1.4, timeout: 8}
	for _, c := range []struct {
		name string
		pool pool
		kind troubleKind
	}{
		{"twice the load", badDay(1, callers{rate: 7, timeout: 8}), overloaded},
		{"without reordering", badDay(1, callers{rate: 7, timeout: 8}).with(withoutRules), overloaded},
		{"callers hang up", badDay(1, callers{rate: 7, hangUp: 8}), overloaded},
		{"too many slots", badDay(512, callers{rate: 7, timeout: 8}).with(obeying), tooManySlots},
		{"too many slots, and hang-ups", badDay(512, callers{rate: 7, hangUp: 8}).with(obeying), tooManySlots},
		{
			"max-wait", badDay(1, callers{rate: 7, timeout: 8}).with(withLimits(task.FunctionLimits{MaxWait: 3e9})),
			maxWait,
		},
		{
			"a limit refuses most calls",
			badDay(1, callers{rate: 30, timeout: 8}).with(withLimits(task.FunctionLimits{MaxRunning: 8, OnLimit: task.Refuse})),
			refusing,
		},
		{"one fails", badDay(1, calm).with(broken(1), sick), workerFailing},
		{"one hangs", badDay(64, calm).with(hung, sick, obeying), workerFailing},
		{"all fail", badDay(1, calm).with(broken(4), sick), functionFailing},
		{
			"half of the payloads hang",
			badDay(64, callers{rate: 3, timeout: 8, bad: 0.6, badHangs: true}).with(obeying), timeouts,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			for seed := range uint64(3) {
				seen := c.pool.watch(t, seed)
				before, after := shareOf(seen, 0, 30, sighting.hasAny), shareOf(seen, 345, math.Inf(1), sighting.hasAny)
				during := shareOf(seen, 100, 300, func(s sighting) bool { return s.has(c.kind) })
				if before > 0 || during < 0.9 || after > 0 {
					t.Errorf("seed %d: some problem is shown for %.2f of the time before and %.2f after, and %s for %.2f of its time",
						seed, before, after, c.kind, during)
				}
			}
		})
	}
}

// Between its waves, the queue is empty for a while, as after the end of an overload.
func TestFacts_SlightOverload_IsShownMostOfTheTime(t *testing.T) {
	seen := badDay(1, callers{rate: 4, timeout: 8}).watch(t, 1)
	during := shareOf(seen, 100, 300, func(s sighting) bool { return s.has(overloaded) })
	if other := shareOf(seen, 100, 345, func(s sighting) bool { return s.has(timeouts) }); other > 0 {
		t.Errorf("for %.2f of the time, its timeouts are shown without their cause", other)
	}
	if after := shareOf(seen, 345, math.Inf(1), sighting.hasAny); during < 0.75 || after > 0 {
		t.Errorf("it is shown for %.2f of its time, and for %.2f of the time after", during, after)
	}
}

func TestFacts_OverloadGetsItsCure_OnlyTheShedCallsAreShown(t *testing.T) {
	p := badDay(1, callers{rate: 7, timeout: 8})
	var before, atOnce, later []sighted
	p.prepare = func(r *poolRun) {
		r.after(100, func() {
			before = troublesOf(r.s, r.time())
			r.s.LimitFunction(r.time(), "f", task.FunctionLimits{MaxWait: before[0].Overloaded.MaxWait})
			atOnce = troublesOf(r.s, r.time())
		})
		r.after(130, func() { later = troublesOf(r.s, r.time()) })
	}
	p.run(t, 1)
	isOverload := func(p sighted) bool { return p.kind == overloaded }
	if !isOverload(before[0]) || slices.ContainsFunc(atOnce, isOverload) || len(later) != 1 || later[0].kind != maxWait {
		t.Errorf("before: %+v; at once: %+v; later: %+v", before, atOnce, later)
	}
}

func TestFacts_OverloadedFunctionIsPaused_OnlyThePauseIsShown(t *testing.T) {
	p := badDay(1, callers{rate: 7, timeout: 8})
	var shown []sighted
	p.prepare = func(r *poolRun) {
		r.after(100, func() { r.s.Pause(r.time(), "f", true) })
		r.after(105, func() { shown = troublesOf(r.s, r.time()) })
	}
	p.run(t, 1)
	if len(shown) != 1 || shown[0].kind != unserved {
		t.Errorf("got %+v", shown)
	}
}

func TestFacts_OneWorkerFails_NamesOnlyItWithItsError(t *testing.T) {
	seen := troubledPool(1, callers{rate: 2.4}).with(broken(1)).watch(t, 1)
	problems := seen[100].problems
	if len(problems) != 1 || problems[0].Latest == nil || problems[0].Latest.Reason != "HANDLER_ERROR" {
		t.Fatalf("got %+v", problems)
	}
	if w := problems[0]; w.WorkerID != "w0" || w.Function != "f" || w.Latest.TaskID == "" {
		t.Errorf("got %+v", w)
	}
}

func TestFacts_HealthyPools_ShowNone(t *testing.T) {
	ordinary := callers{rate: 2, timeout: 15}
	beside := func(other callers) pool { return poolOf(4, uniformTime, ordinary, other) }
	for name, p := range map[string]pool{
		"input that the handler rejects": beside(callers{rate: 8, timeout: 15, fails: &task.Failure{Reason: "UNREADABLE"}}),
		"some input that raises errors":  beside(callers{rate: 2, timeout: 15, bad: 0.1}),
		"stop buttons":                   beside(callers{rate: 4, timeout: 15, stops: 0.8}),
		"hedged calls":                   beside(callers{rate: 2, timeout: 15, hedge: 0.5}),
		"a worker restarts":              beside(ordinary).with(reconnecting),
		"a burst":                        beside(callers{batch: 100, every: 60, timeout: 15}),
		"a backlog of jobs":              beside(callers{batch: 2000, job: true}),
		"a limit that refuses some calls": beside(callers{rate: 16, timeout: 15}).with(
			withLimits(task.FunctionLimits{MaxRunning: 16, OnLimit: task.Refuse})),
	} {
		t.Run(name, func(t *testing.T) {
			p.seconds = 200
			for _, s := range p.watch(t, 1) {
				if s.hasAny() {
					t.Fatalf("at %.0f s: %+v", s.at, s.problems)
				}
			}
		})
	}
}

// The pools have all kinds of trouble, which the designer of the problems has not chosen.
func TestFacts_RandomPools_SpareFlawlessOnesAndEnd(t *testing.T) {
	testkit.Slow(t)
	flawless := 0
	for seed := range uint64(testkit.Scale(60, 600)) {
		p := drawPool(seed)
		p.unchecked = true
		var kinds []troubleKind
		p.prepare = func(r *poolRun) {
			for at := p.unit; at < p.seconds; at += p.unit {
				r.after(at, func() {
					problems := troublesOf(r.s, r.time())
					for _, problem := range problems {
						kinds = append(kinds, problem.kind)
					}
				})
			}
		}
		r := p.run(t, seed)
		lostNone := !slices.ContainsFunc(r.tallies, func(t tally) bool { return t.succeeded < t.sent })
		hadNoError := p.kind == "none" && !slices.ContainsFunc(p.callers, func(c callers) bool { return c.flaky > 0 })
		if lostNone && hadNoError {
			flawless++
			if len(kinds) > 0 {
				t.Errorf("seed %d: a pool that has served every request shows %v; %v", seed, slices.Compact(kinds), p)
			}
		}
		r.now += 301
		r.s.Tick(r.time())
		if problems := troublesOf(r.s, r.time()); len(problems) > 0 {
			t.Errorf("seed %d: five minutes after the last task: %+v", seed, problems)
		}
	}
	if flawless < 3 {
		t.Errorf("only %d pools were flawless", flawless)
	}
}
