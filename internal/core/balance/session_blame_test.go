package balance_test

import (
	"slices"
	"testing"

	"reparto/internal/core/balance"
	"reparto/internal/core/balance/measure"
	"reparto/internal/core/task"
)

// runFor is run for a pool in which requests arrive for so many seconds.
func (p pool) runFor(t *testing.T, seconds float64) *poolRun {
	t.Helper()
	p.seconds = seconds
	return p.run(t, 0)
}

// pass lets time pass before or after a run.
func (r *poolRun) pass(seconds float64) {
	over := false
	r.after(seconds, func() { over = true })
	for !over {
		r.step()
		r.settle()
	}
}

func TestFailing_NoOtherWorkerSucceeds_OnlyTheFunctionIsNamed(t *testing.T) {
	steady := poolOf(1, uniformTime, callers{rate: 2, timeout: 15})
	for name, p := range map[string]pool{
		"only worker": steady.with(withSlots(4), broken(1)),
		"outage":      steady.with(broken(4), func(p *pool) { p.trouble.from = 20 }),
		"all hang":    poolOf(64, fixedTime, callers{rate: 2, timeout: 5, hangs: true}).with(obeying),
		"first batch": poolOf(1, fixedTime, callers{batch: 36}).with(broken(1)),
		"bad payloads beside running good ones": poolOf(64, fixedTime,
			callers{batch: 8, from: 0.1}, callers{rate: 20, from: 0.5, to: 3, fails: handlerError}, callers{batch: 40, from: 4, fails: handlerError}),
	} {
		r := p.runFor(t, 60)
		named := r.troublesOfKind(functionFailing)
		if len(r.troubles) != 1 || len(named) != 1 || (named[0].Latest.Outcome == measure.CallTimedOut) != (name == "all hang") {
			t.Errorf("%s: the troubles are %+v, want only the function", name, r.troubles)
		}
		if got := r.s.Failing.Of("f"); got.Workers != 0 || got.Unblamed == 0 || got.PassedOver {
			t.Errorf("%s: listed as %+v", name, got)
		}
	}
}

func TestFailing_OutageSoonAfterABrokenWorker_TheFunctionIsNamedAgain(t *testing.T) {
	batch, outage := callers{batch: 8, loop: true, total: 200, from: 5}, callers{batch: 40, from: 100, fails: handlerError}
	p := poolOf(1, fixedTime, callers{batch: 4}, batch, outage).with(broken(1))
	p.trouble.from, p.trouble.to = 5, 20
	r := p.run(t, 0)
	if last := troublesOf(r.s, r.time()); len(last) != 1 || last[0].kind != functionFailing || !slices.Equal(r.blamed(), []string{"w0"}) {
		t.Errorf("the troubles are %+v, and at the end %+v; want w0, and then the function", r.troubles, last)
	}
}

func TestFailing_BadJobsWithManyAttempts_EachCountsOnce(t *testing.T) {
	for jobs, wantTroubles := range map[int]int{1: 0, 4: 0, 5: 1} {
		bad := callers{batch: jobs, job: true, attempts: 10, fails: &task.Failure{Reason: "HANDLER_ERROR", Retry: true}}
		r := poolOf(0, fixedTime, bad).with(withSlots(8)).run(t, 0)
		if len(r.starts) != 10*jobs || len(r.troubles) != wantTroubles {
			t.Errorf("%d jobs had %d attempts, and caused %+v", jobs, len(r.starts), r.troubles)
		}
	}
}

func TestFailing_GoodBatchAfterBadPayloads_IsSplitEvenly(t *testing.T) {
	p := poolOf(0, fixedTime, callers{batch: 80, from: 20}, callers{batch: 10}, callers{batch: 9, from: 19.9, fails: handlerError})
	r := p.with(withSlots(512, 512), withLock).run(t, 0)
	if got := r.tallies[0]; got.succeeded != 80 || got.slowest > 41 || r.blamed() != nil {
		t.Errorf("%d calls succeeded within %.0f s, and %v were blamed; want 80 in 40 s", got.succeeded, got.slowest, r.blamed())
	}
}

func TestFailing_NoErrorForAMinute_TheMarkEndsAndTheNextErrorRenewsIt(t *testing.T) {
	listed := func(r *poolRun) balance.FailingPool { return r.s.Failing.Of("f") }
	for name, p := range map[string]pool{
		"worker":   poolOf(64, fixedTime, callers{rate: 8}).with(broken(1)),
		"function": poolOf(64, fixedTime, callers{rate: 8}).with(broken(4)),
	} {
		r := p.runFor(t, 20)
		marked := listed(r)
		r.pass(50)
		if got := listed(r); marked.Workers+marked.Unblamed == 0 || got.Workers != marked.Workers || got.Unblamed != marked.Unblamed {
			t.Errorf("%s: listed as %+v, and after 50 s as %+v", name, marked, got)
		}
		r.pass(12)
		_, hasDeadline := r.s.NextDeadline()
		if got := listed(r); got.Workers+got.Unblamed > 0 || got.PassedOver || hasDeadline {
			t.Errorf("%s: after 62 s listed as %+v; a timer is left: %v", name, got, hasDeadline)
		}
		if r.s.Failing.HasRecovered("w0", "f") {
			t.Errorf("%s: w0 counts as recovered, but nothing shows that", name)
		}
		for range r.workers {
			r.request(0)
			r.settle()
		}
		r.pass(2)
		if got := listed(r); got.Workers != marked.Workers || got.Unblamed != marked.Unblamed {
			t.Errorf("%s: after one more error each listed as %+v, want %+v", name, got, marked)
		}
	}
}

// The healthy worker is always busy with f, so only the broken one can serve g in time.
func TestHolds_WorkerFailsOneFunction_ItsOtherFunctionGetsTheSlot(t *testing.T) {
	videos, thumbnails := callers{batch: 2, every: 6, length: 5, timeout: 15}, callers{rate: 2, length: 0.01, timeout: 2, function: "g"}
	p := poolOf(0, fixedTime, thumbnails, videos).with(withSlots(1, 1), broken(1))
	p.trouble.from = 10
	on, off := p.runFor(t, 300), p.with(withoutRules).runFor(t, 300)
	if got := on.tallies[0]; got.succeeded < got.sent*98/100 {
		t.Errorf("%d of %d calls of the healthy function succeeded", got.succeeded, got.sent)
	}
	if slices.Equal(on.starts, off.starts) {
		t.Error("the rule has not acted")
	}
}

// holdOneSlot returns a pool in which w0 has three free slots, of which one is held against f.
func holdOneSlot(t *testing.T) *poolRun {
	t.Helper()
	p := poolOf(0, fixedTime, callers{batch: 2}, callers{batch: 1, from: 7, function: "hour", timeout: 100}, callers{from: 1e6}, callers{from: 1e6, function: "g"})
	p = p.with(withSlots(3, 1), broken(1))
	p.trouble.from = 2
	r := p.start(0)
	r.pass(8)
	for range balance.FailingStreak {
		r.request(2)
		r.settle()
		r.pass(0.01)
	}
	return r
}

func TestHolds_OneSlotIsHeld_OtherBalancersGetItOnlyForOtherFunctions(t *testing.T) {
	r := holdOneSlot(t)
	freeFor := func(function string) (free int) {
		for _, o := range r.s.Offers() {
			if slices.Contains(o.Functions, function) {
				free += o.Free
			}
		}
		return free
	}
	offers := len(r.s.Offers())
	if f, g := freeFor("f"), freeFor("g"); f != 2 || g != 3 || !r.s.OffersChanged() {
		t.Errorf("%d slots are offered for f and %d for g, want 2 and 3 as a change: %+v", f, g, r.s.Offers())
	}
	r.pass(3)
	if f, g := freeFor("f"), freeFor("g"); f != 3 || g != 3 || len(r.s.Offers()) != offers {
		t.Errorf("after the hold, the offers are %+v", r.s.Offers())
	}
}

func TestHolds_OneSlotIsHeld_TheFunctionGetsOnlyTheOtherSlots(t *testing.T) {
	r := holdOneSlot(t)
	if got := r.s.Sessions(r.time(), "", "", 1, 0)[0]; got.HeldSlots != 1 || got.FreeSlots != 2 {
		t.Errorf("w0 has %d held and %d free slots, want 1 and 2", got.HeldSlots, got.FreeSlots)
	}
	before := len(r.starts)
	for _, source := range []int{2, 2, 2, 3} {
		r.request(source)
		r.settle()
	}
	if started, queued := len(r.starts)-before, r.s.Functions(r.time(), "", 1)[0]; started != 3 || queued.Queued != 1 {
		t.Errorf("%d calls have started, and %d of %s wait; want 3 and 1 of f", started, queued.Queued, queued.Name)
	}
	if err := r.s.Check(); err != nil {
		t.Error(err)
	}
}

func TestHolds_AllFreeSlotsAreHeld_OtherBalancersCanReserveThemOnlyForOtherFunctions(t *testing.T) {
	for function, want := range map[string]int{"f": 2, "g": 3} {
		r := holdOneSlot(t)
		for _, bidder := range []balance.Bidder{1, 2} { // a single one needs no reservation
			r.s.Bidding.SetBids(r.time(), bidder, []balance.Bid{{Function: function, Priority: 3, Tasks: 5}}, nil)
		}
		_, _, err := r.s.Submit(r.time(), &task.Task{ID: "frees a slot", Function: "first", Deadline: poolTime(1000)})
		if err != nil {
			t.Fatal(err)
		}
		assigned := r.s.Take()[0]
		r.s.Result(r.time(), assigned.Session, &balance.Result{TaskID: assigned.TaskID, Token: assigned.Token})
		reserved := 0
		for _, o := range r.s.Offers() {
			reserved += o.Reserved[1] + o.Reserved[2]
		}
		if reserved != want {
			t.Errorf("%d slots are reserved for %s, want %d", reserved, function, want)
		}
	}
}

// A service fails for all workers. The calls that had passed it before still succeed.
func TestFailing_OnlyEarlierAttemptsSucceed_NoWorkerIsBlamed(t *testing.T) {
	p := poolOf(0, fixedTime, callers{batch: 6, from: 0.1, length: 3},
		callers{batch: 1, function: "first", length: 0.5},                  // so the second worker gets those six
		callers{batch: 1, every: 0.5, from: 1, to: 3, fails: handlerError}, // four errors at the first worker
		callers{batch: 2, from: 3.5, fails: handlerError})
	r := p.with(withSlots(1, 6)).runFor(t, 4)
	if got := r.s.Failing.Of("f"); r.tallies[0].succeeded != 6 || got.Unblamed != 1 || r.blamed() != nil {
		t.Errorf("%d calls succeeded; listed as %+v, and blamed %v", r.tallies[0].succeeded, got, r.blamed())
	}
}
