package balance_test

import (
	"cmp"
	"fmt"
	"math"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"reparto/internal/core/balance"
	"reparto/internal/core/balance/measure"
	"reparto/internal/core/task"
)

// A desk lets a test play the callers and the workers of the function f, one call after the other.
type desk struct {
	t     *testing.T
	s     *balance.State
	now   time.Time
	calls int
}

func newDesk(t *testing.T, o balance.Options, workers ...string) *desk {
	d := &desk{t: t, s: balance.New(o), now: poolTime(0)}
	for _, id := range workers {
		d.join(id)
	}
	t.Cleanup(func() {
		if err := d.s.Check(); err != nil {
			t.Error(err)
		}
	})
	return d
}

func (d *desk) join(id string) *balance.Session {
	return d.s.Join(d.now, balance.Registration{WorkerID: id, Functions: []string{"f", "g"}, Slots: 1})
}

func (d *desk) pass(took time.Duration) {
	d.now = d.now.Add(took)
	d.s.Tick(d.now)
}

// submit returns the call's assignment, whose Session is nil if the call waits or was refused.
func (d *desk) submit(changes ...func(*task.Task)) (ref balance.Ref, assigned balance.Effect) {
	d.calls++
	t := &task.Task{ID: fmt.Sprint(d.calls), Function: "f", MaxAttempts: 1, Deadline: d.now.Add(time.Minute)}
	for _, change := range changes {
		change(t)
	}
	ref, _, _ = d.s.Submit(d.now, t)
	return ref, d.assignment()
}

func (d *desk) assignment() (assigned balance.Effect) {
	d.s.EndFacts(d.now)
	for _, e := range d.s.Take() {
		if e.Kind == balance.Assign {
			assigned = e
			d.s.Posted(d.now, e.Session, e.Token)
		}
	}
	return assigned
}

func (d *desk) answer(a balance.Effect, f *task.Failure) {
	d.s.Result(d.now, a.Session, &balance.Result{TaskID: a.TaskID, Attempt: a.Attempt, Token: a.Token, Failure: f})
}

// serve makes n calls. handler returns how long the worker with an ID takes, and its failure or nil.
func (d *desk) serve(n int, handler func(id string) (time.Duration, *task.Failure)) {
	for range n {
		_, a := d.submit()
		took, failure := handler(a.Session.WorkerID)
		d.pass(took)
		d.answer(a, failure)
	}
}

func (d *desk) function() balance.FunctionInfo { return d.s.Functions(d.now, "", 1)[0] }

// table returns the workers of f, one on each line.
func (d *desk) table(limit int) string {
	workers, _ := d.s.Pools.Workers(d.now, "f", limit)
	var lines []string
	for _, w := range workers {
		x := w.Recent[0]
		concern := []string{"-", "slow", "errs", "stuck", "failing"}[x.Concern]
		lines = append(lines, fmt.Sprintf("%s %s %.2f %d %v %.1f", w.WorkerID, concern, x.Share, x.Errors, x.MeanRun(), x.TimesMedian))
	}
	return strings.Join(lines, "\n")
}

func TestPools_EachEndOfACall_HasItsOutcomeAndError(t *testing.T) {
	answered := func(f *task.Failure) func(*desk) {
		return func(d *desk) {
			_, a := d.submit()
			d.answer(a, f)
		}
	}
	abandoned := func(after time.Duration) func(*desk) {
		return func(d *desk) {
			ref, _ := d.submit()
			d.pass(after)
			d.s.Abandon(d.now, ref, task.CancelClientGone)
		}
	}
	behindAnother := func(limits task.FunctionLimits) func(*desk) {
		return func(d *desk) {
			d.s.LimitFunction(d.now, "f", limits)
			d.submit()
			d.submit()
			d.pass(2 * time.Second)
		}
	}
	for _, c := range []struct {
		name    string
		do      func(*desk)
		outcome measure.CallOutcome
		error   string // its reason, type, worker and the start of its message
	}{
		{"result", answered(nil), measure.CallSucceeded, ""},
		{"own reason", answered(&task.Failure{Reason: "UNREADABLE", Message: "no image"}), measure.CallRejected, "UNREADABLE//w/no image"},
		{
			"error", answered(&task.Failure{Reason: "HANDLER_ERROR", ErrorType: "OSError", Message: "no device"}),
			measure.CallFailed, "HANDLER_ERROR/OSError/w/no device",
		},
		{"timeout", func(d *desk) { d.submit(); d.pass(time.Minute) }, measure.CallTimedOut, "TASK_EXPIRED//w/"},
		{"caller leaves at its timeout", abandoned(59900 * time.Millisecond), measure.CallTimedOut, "TASK_EXPIRED//w/"},
		{"caller leaves early", abandoned(time.Second), measure.CallerLeft, ""},
		{"attempt timeout", func(d *desk) {
			d.submit(func(t *task.Task) { t.AttemptTimeout = time.Second })
			d.pass(time.Second)
		}, measure.CallTimedOut, "ATTEMPT_TIMEOUT//w/attempt 1 took longer"},
		{"max-wait", behindAnother(task.FunctionLimits{MaxWait: time.Second}), measure.CallNotStarted, "TASK_EXPIRED///the call has not started"},
		{"limit", behindAnother(task.FunctionLimits{MaxRunning: 1, OnLimit: task.Refuse}), measure.CallRefused, "RATE_LIMITED///"},
		{"no worker", func(d *desk) {
			d.s.Drain(d.s.FindSession("w"))
			d.submit(func(t *task.Task) { t.FailFast = true })
		}, measure.CallRefused, "NO_WORKER///no connected worker"},
		{"only attempt lost", func(d *desk) {
			_, a := d.submit(func(t *task.Task) { t.AtMostOnce = true })
			d.join("other")
			d.s.Leave(d.now, balance.Leaving{Session: a.Session, Heard: d.now})
		}, measure.CallFailed, "WORKER_LOST//w/worker w was lost"},
		{"shutdown", func(d *desk) { d.submit(); d.submit(); d.s.Shutdown(d.now) }, measure.CallCancelled, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := newDesk(t, balance.Options{}, "w")
			c.do(d)
			var want [measure.CallOutcomes]int64
			want[c.outcome] = 1
			if f := d.function(); f.Totals.Calls != want || f.CallsPerSecond[c.outcome] == 0 {
				t.Errorf("got %v and the rates %v, want %v", f.Totals.Calls, f.CallsPerSecond, want)
			}
			groups := d.s.Pools.CallErrors(d.now, "f")
			if len(groups) != min(len(c.error), 1) {
				t.Fatalf("got %+v, want %q", groups, c.error)
			}
			for _, g := range groups {
				e := g.Latest
				got := strings.Join([]string{e.Reason, e.Type, e.WorkerID, e.Message}, "/")
				if !strings.HasPrefix(got, c.error) || e.Outcome != c.outcome {
					t.Errorf("got %s: %q, want %q", e.Outcome, got, c.error)
				}
			}
		})
	}
}

func TestPools_RetriedAttempts_AreListedButHaveNoOutcome(t *testing.T) {
	d := newDesk(t, balance.Options{}, "a", "b")
	_, first := d.submit(func(t *task.Task) { t.MaxAttempts = 3 })
	d.answer(first, &task.Failure{Reason: "HANDLER_ERROR", Retry: true, RetryAfter: time.Second})
	d.pass(time.Second)
	d.s.Leave(d.now, balance.Leaving{Session: d.assignment().Session, Heard: d.now})
	d.pass(time.Second)
	d.answer(d.assignment(), nil)
	var got []string
	for _, g := range d.s.Pools.CallErrors(d.now, "f") {
		got = append(got, fmt.Sprint(g.Latest.Outcome, " ", g.Latest.Reason, " ", g.Latest.WorkerID))
	}
	want := []string{"retried WORKER_LOST b", "retried HANDLER_ERROR a"}
	if calls := d.function().Totals.Calls; !slices.Equal(got, want) || calls != [measure.CallOutcomes]int64{1} {
		t.Errorf("got %q and %v", got, calls)
	}
}

func TestPools_JobFails_CountsForItsWorkerButIsNoCall(t *testing.T) {
	d := newDesk(t, balance.Options{}, "w")
	_, a := d.submit(func(t *task.Task) { t.Durable = &task.Durable{} })
	d.s.Writes.Changes(nil)
	d.s.Writes.Written(d.now)
	if a.Session == nil {
		a = d.assignment()
	}
	d.answer(a, &task.Failure{Reason: "PANIC", Message: "nil map"})
	d.pass(3 * time.Second)
	last := d.s.Sessions(d.now, "", "", 1, 0)[0].Recent[0].LastError
	if last == nil || last.Message != "nil map" || last.Ago != 3*time.Second {
		t.Errorf("the worker's last error is %+v", last)
	}
	totals := d.function().Totals
	if totals.Calls != [measure.CallOutcomes]int64{} || totals.FailedCalls > 0 || d.s.Pools.CallErrors(d.now, "f") != nil {
		t.Errorf("the job counts as a call: %+v", totals)
	}
}

func TestPools_OddWorkers_ComeFirstWhileTheyAreOdd(t *testing.T) {
	d := newDesk(t, balance.Options{NoFailingWorkerAvoidance: true}, "a", "b", "c", "d", "e", "f", "g", "h", "i", "j")
	turns := 0
	d.serve(100, func(id string) (time.Duration, *task.Failure) {
		turns++
		switch {
		case id == "j", id == "i" && turns%20 < 10:
			return 0, handlerError
		case id == "h":
			return 0, &task.Failure{Reason: "UNREADABLE"}
		case id == "f":
			return 80 * time.Millisecond, nil
		case id == "g":
			return 200 * time.Millisecond, nil
		case id == "e":
			return 40 * time.Millisecond, nil
		}
		return 20 * time.Millisecond, nil
	})
	want := "j failing 0.10 10 0s 0.0\ni errs 0.10 5 20ms 1.0\ng slow 0.10 0 200ms 10.0\nf slow 0.10 0 80ms 4.0\n" +
		"a - 0.10 0 20ms 1.0\nb - 0.10 0 20ms 1.0"
	if got := d.table(6); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	d.pass(time.Hour)
	if got := d.table(3); !strings.Contains(got, "g slow") {
		t.Errorf("an idle pool has lost its figures:\n%s", got)
	}
	d.serve(400, func(string) (time.Duration, *task.Failure) { return 100 * time.Millisecond, nil })
	if got := d.table(10); strings.Count(got, " - 0.10 0 100ms 1.0") != 10 {
		t.Errorf("40 s after the repair:\n%s", got)
	}
}

func TestPools_OneWorkerAlwaysAsksForALaterRetry_StandsOutWithoutBlame(t *testing.T) {
	d := newDesk(t, balance.Options{}, "a", "b")
	d.serve(20, func(id string) (time.Duration, *task.Failure) {
		if id == "b" {
			return 0, &task.Failure{Reason: "HANDLER_ERROR", Retry: true, RetryAfter: time.Second}
		}
		return time.Second, nil
	})
	if got, want := d.table(2), "b errs 0.50 10 0s 0.0\na - 0.50 0 1s 1.0"; got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestPools_CallsAreLostWithoutService_TheProblemNamesThatCause(t *testing.T) {
	for _, maxWait := range []time.Duration{0, time.Second} {
		for _, paused := range []bool{false, true} {
			d := newDesk(t, balance.Options{}, "w")
			d.s.LimitFunction(d.now, "f", task.FunctionLimits{MaxWait: maxWait})
			if paused {
				d.s.Pause(d.now, "f", true)
			} else {
				d.s.Drain(d.s.FindSession("w"))
			}
			for range 10 {
				d.submit()
			}
			d.pass(cmp.Or(maxWait, time.Minute))
			problems := troublesOf(d.s, d.now)
			if len(problems) != 1 || problems[0].kind != unserved || problems[0].Paused != paused {
				t.Errorf("max-wait %v, paused %v: %+v", maxWait, paused, problems)
			}
			d.s.Pause(d.now, "f", false)
			d.join("new")
			if problems = troublesOf(d.s, d.now); len(problems) > 0 {
				t.Errorf("max-wait %v, paused %v, after the cure: %+v", maxWait, paused, problems)
			}
		}
	}
}

func TestPools_HandlerOutlivesItsCall_ItsWorkerIsStuckForThatFunction(t *testing.T) {
	d := newDesk(t, balance.Options{}, "b", "a")
	d.submit()
	d.pass(time.Minute)
	d.pass(time.Second)
	if got, want := d.table(2), "b stuck 1.00 1 1m0s 1.0\na - 0.00 0 0s 0.0"; got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if other, _ := d.s.Pools.Workers(d.now, "g", 1); other[0].Recent[0].Concern != balance.NoConcern {
		t.Errorf("for its other function: %+v", other[0].Recent)
	}
}

func TestPools_AThousandWorkers_TheSlowOneIsFirst(t *testing.T) {
	d := newDesk(t, balance.Options{})
	for i := range 1000 {
		d.join(fmt.Sprintf("w%03d", i))
	}
	d.serve(2000, func(id string) (time.Duration, *task.Failure) {
		if id == "w777" {
			return 200 * time.Millisecond, nil
		}
		return 20 * time.Millisecond, nil
	})
	workers, total := d.s.Pools.Workers(d.now, "f", 2)
	if total != 1000 || len(workers) != 2 || workers[0].WorkerID != "w777" || workers[1].WorkerID != "w000" {
		t.Errorf("of %d:\n%s", total, d.table(2))
	}
}

func TestPools_AnotherBalancerOffersTheFunction_IsNoWorker(t *testing.T) {
	d := newDesk(t, balance.Options{}, "w")
	d.s.Join(d.now, balance.Registration{WorkerID: "peer", Node: "peer", Functions: []string{"f"}, Slots: 1})
	if workers, total := d.s.Pools.Workers(d.now, "f", 10); total != 1 || workers[0].WorkerID != "w" {
		t.Errorf("of %d:\n%s", total, d.table(10))
	}
}

func TestPools_FailingWorkersAndFunction_EndByADrainAndASuccess(t *testing.T) {
	d := newDesk(t, balance.Options{NoFailingWorkerAvoidance: true}, "a", "b", "c", "d")
	d.serve(40, func(id string) (time.Duration, *task.Failure) {
		if id == "a" {
			return time.Millisecond, nil
		}
		return time.Millisecond, handlerError
	})
	for range 20 {
		_, a := d.submit(func(t *task.Task) { t.Function = "g" })
		d.pass(time.Millisecond)
		d.answer(a, handlerError)
	}
	kinds := func() string {
		text := ""
		for _, p := range troublesOf(d.s, d.now) {
			text += fmt.Sprint(p.Function, ":", p.kind, ";")
		}
		return text
	}
	if got, want := kinds(), strings.Repeat("f:worker failing;", 3)+"g:function failing;"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	d.s.Drain(d.s.FindSession("b"))
	d.s.Drain(d.s.FindSession("c"))
	_, a := d.submit(func(t *task.Task) { t.Function = "g" })
	d.pass(time.Millisecond)
	d.answer(a, nil)
	if got, want := kinds(), "f:worker failing;"; got != want {
		t.Errorf("after two drains and one success of g: got %q, want %q", got, want)
	}
}

func TestPools_EndlessDistinctErrors_StayWithinTheirCountedBytes(t *testing.T) {
	for _, memory := range []int{0, 16 << 20} {
		d := newDesk(t, balance.Options{MaxMemory: memory})
		functions := make([]string, 1000)
		for i := range functions {
			functions[i] = fmt.Sprint("f", i)
		}
		for i := range 5 {
			d.s.Join(d.now, balance.Registration{WorkerID: fmt.Sprint("w", i), Functions: functions, Slots: 1})
		}
		call := func(i int, f *task.Failure) {
			_, a := d.submit(func(t *task.Task) { t.Function = functions[i%len(functions)] })
			d.answer(a, f)
		}
		for i := range functions { // so that the other tables have their size
			call(i, nil)
		}
		before, withoutErrors := liveHeap(), d.s.Memory().Keys
		for i := range 20_000 {
			call(i, &task.Failure{Reason: "PANIC", ErrorType: fmt.Sprint(i), Message: strings.Repeat("é", 2000)})
		}
		limit := 2 * min(2<<20, cmp.Or(memory, math.MaxInt)/128)
		counted, grown := d.s.Memory().Keys-withoutErrors, liveHeap()-before
		if counted > limit || counted < limit*9/10 || grown > counted+64<<10 {
			t.Errorf("with %d bytes of memory, the errors count as %d and take %d; the limit is %d", memory, counted, grown, limit)
		}
		for i := range 5 {
			d.s.Leave(d.now, balance.Leaving{Session: d.s.FindSession(fmt.Sprint("w", i))})
		}
		if left := d.s.Memory().Keys; left > limit/2+len(functions)*200 { // their names and last workers are remembered
			t.Errorf("%d bytes are left without workers", left)
		}
	}
}

func liveHeap() int {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}

func TestPauses_FailingWorkerResumes_IsStillPassedOver(t *testing.T) {
	d := newDesk(t, balance.Options{}, "a", "b", "c", "d")
	d.serve(60, func(id string) (time.Duration, *task.Failure) {
		if id == "b" {
			return time.Millisecond, handlerError
		}
		return time.Millisecond, nil
	})
	for _, paused := range []bool{true, false} {
		d.s.Pauses.Set(d.now, d.s.FindSession("b"), paused)
		if got, err := troublesOf(d.s, d.now), d.s.Check(); (len(got) == 0) != paused || err != nil {
			t.Errorf("with paused %v, the troubles are %+v, and the check says %v", paused, got, err)
		}
	}
}
