package balance_test

import (
	"math"
	"slices"
	"testing"

	"reparto/internal/core/balance"
	"reparto/internal/core/task"
	"reparto/internal/test/testkit"
)

// A sighting is what an operator sees of a pool at one moment.
type sighting struct {
	at       float64
	problems []balance.Problem
	workers  []balance.SessionInfo // of f, the worst first
}

// watch runs a pool, and looks at it once a second until after its end.
func (p pool) watch(t *testing.T, seed uint64) (seen []sighting) {
	t.Helper()
	p.prepare = func(r *poolRun) {
		for at := 1.0; at < p.seconds+330; at++ {
			r.after(at, func() {
				problems, _ := r.s.Pools.Problems(r.time(), 10)
				workers, _ := r.s.Pools.Workers(r.time(), "f", 10)
				seen = append(seen, sighting{at, problems, workers})
			})
		}
	}
	p.run(t, seed)
	return seen
}

func (s sighting) has(kind balance.ProblemKind) bool {
	return slices.ContainsFunc(s.problems, func(p balance.Problem) bool { return p.Kind == kind })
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

func TestProblems_BadDays_AreNamedWhileTheyLast(t *testing.T) {
	sick := func(p *pool) { p.trouble.from, p.trouble.to = 30, 300 }
	calm := callers{rate: 1.4, timeout: 8}
	for _, c := range []struct {
		name string
		pool pool
		kind balance.ProblemKind
	}{
		{"twice the load", badDay(1, callers{rate: 7, timeout: 8}), balance.ProblemOverloaded},
		{"without reordering", badDay(1, callers{rate: 7, timeout: 8}).with(withoutRules), balance.ProblemOverloaded},
		{"callers hang up", badDay(1, callers{rate: 7, hangUp: 8}), balance.ProblemOverloaded},
		{"too many slots", badDay(512, callers{rate: 7, timeout: 8}).with(obeying), balance.ProblemTooManySlots},
		{"too many slots, and hang-ups", badDay(512, callers{rate: 7, hangUp: 8}).with(obeying), balance.ProblemTooManySlots},
		{
			"max-wait", badDay(1, callers{rate: 7, timeout: 8}).with(withLimits(task.FunctionLimits{MaxWait: 3e9})),
			balance.ProblemMaxWait,
		},
		{"one fails", badDay(1, calm).with(broken(1), sick), balance.ProblemWorkerFailing},
		{"one hangs", badDay(64, calm).with(hung, sick, obeying), balance.ProblemWorkerFailing},
		{"all fail", badDay(1, calm).with(broken(4), sick), balance.ProblemFunctionFailing},
		{
			"half of the payloads hang",
			badDay(64, callers{rate: 3, timeout: 8, bad: 0.6, badHangs: true}).with(obeying), balance.ProblemTimeouts,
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
func TestProblems_SlightOverload_IsShownMostOfTheTime(t *testing.T) {
	seen := badDay(1, callers{rate: 4, timeout: 8}).watch(t, 1)
	during := shareOf(seen, 100, 300, func(s sighting) bool { return s.has(balance.ProblemOverloaded) })
	if other := shareOf(seen, 100, 345, func(s sighting) bool { return s.has(balance.ProblemTimeouts) }); other > 0 {
		t.Errorf("for %.2f of the time, its timeouts are shown without their cause", other)
	}
	if after := shareOf(seen, 345, math.Inf(1), sighting.hasAny); during < 0.75 || after > 0 {
		t.Errorf("it is shown for %.2f of its time, and for %.2f of the time after", during, after)
	}
}

func TestProblems_OverloadGetsItsCure_OnlyTheShedCallsAreShown(t *testing.T) {
	p := badDay(1, callers{rate: 7, timeout: 8})
	var before, atOnce, later []balance.Problem
	p.prepare = func(r *poolRun) {
		r.after(100, func() {
			before, _ = r.s.Pools.Problems(r.time(), 10)
			overload, _ := before[0].Warning.(balance.Overloaded)
			r.s.LimitFunction(r.time(), "f", task.FunctionLimits{MaxWait: overload.MaxWait})
			atOnce, _ = r.s.Pools.Problems(r.time(), 10)
		})
		r.after(130, func() { later, _ = r.s.Pools.Problems(r.time(), 10) })
	}
	p.run(t, 1)
	isOverload := func(p balance.Problem) bool { return p.Kind == balance.ProblemOverloaded }
	if !isOverload(before[0]) || slices.ContainsFunc(atOnce, isOverload) || len(later) != 1 || later[0].Kind != balance.ProblemMaxWait {
		t.Errorf("before: %+v; at once: %+v; later: %+v", before, atOnce, later)
	}
}

func TestProblems_OverloadedFunctionIsPaused_OnlyThePauseIsShown(t *testing.T) {
	p := badDay(1, callers{rate: 7, timeout: 8})
	var shown []balance.Problem
	p.prepare = func(r *poolRun) {
		r.after(100, func() { r.s.Pause(r.time(), "f", true) })
		r.after(105, func() { shown, _ = r.s.Pools.Problems(r.time(), 10) })
	}
	p.run(t, 1)
	if len(shown) != 1 || shown[0].Kind != balance.ProblemUnserved {
		t.Errorf("got %+v", shown)
	}
}

func TestProblems_OneWorkerFails_NamesOnlyItWithItsError(t *testing.T) {
	seen := troubledPool(1, callers{rate: 2.4}).with(broken(1)).watch(t, 1)
	problems := seen[100].problems
	if len(problems) != 1 || problems[0].LastError == nil || problems[0].LastError.Reason != "HANDLER_ERROR" {
		t.Fatalf("got %+v", problems)
	}
	if w, _ := problems[0].Warning.(balance.WorkerFailing); w.WorkerID != "w0" || w.Function != "f" || w.TimedOut {
		t.Errorf("got %+v", problems[0].Warning)
	}
}

func TestProblems_HealthyPools_ShowNone(t *testing.T) {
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
		"a refusing limit": beside(callers{rate: 30, timeout: 15}).with(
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
func TestProblems_RandomPools_MatchTheLogAndEnd(t *testing.T) {
	testkit.Slow(t)
	flawless := 0
	for seed := range uint64(testkit.Scale(60, 600)) {
		p := drawPool(seed)
		p.unchecked = true
		var kinds []balance.ProblemKind
		p.prepare = func(r *poolRun) {
			for at := p.unit; at < p.seconds; at += p.unit {
				r.after(at, func() {
					problems, _ := r.s.Pools.Problems(r.time(), 10)
					for _, problem := range problems {
						kinds = append(kinds, problem.Kind)
					}
				})
			}
		}
		r := p.run(t, seed)
		for kind, isLogged := range map[balance.ProblemKind]bool{
			balance.ProblemOverloaded:    warningsOf[balance.Overloaded](r) != nil,
			balance.ProblemTooManySlots:  warningsOf[balance.TooManySlots](r) != nil,
			balance.ProblemWorkerFailing: warningsOf[balance.WorkerFailing](r) != nil,
		} {
			if slices.Contains(kinds, kind) && !isLogged {
				t.Errorf("seed %d: %s is shown, but the log lacks it; %v", seed, kind, p)
			}
		}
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
		if problems, _ := r.s.Pools.Problems(r.time(), 10); len(problems) > 0 {
			t.Errorf("seed %d: five minutes after the last task: %+v", seed, problems)
		}
	}
	if flawless < 3 {
		t.Errorf("only %d pools were flawless", flawless)
	}
}
