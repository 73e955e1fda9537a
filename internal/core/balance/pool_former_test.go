package balance_test

import (
	"fmt"
	"testing"
	"time"

	"reparto/internal/core/balance"
	"reparto/internal/core/balance/measure"
	"reparto/internal/core/task"
)

func failFast(t *task.Task) { t.FailFast = true }

func (d *desk) leave(ses *balance.Session) {
	d.s.Leave(d.now, balance.Leaving{Session: ses, Heard: d.now})
}

func (d *desk) functions() int { return len(d.s.Functions(d.now, "", 1e6)) }

// deadPool returns a desk whose only worker has served three calls of f, and left a day ago.
func deadPool(t *testing.T) *desk {
	t.Helper()
	d := newDesk(t, balance.Options{MaxMeasured: 10})
	ses := d.join("w")
	d.serve(3, func(string) (time.Duration, *task.Failure) { return time.Second, nil })
	d.leave(ses)
	d.pass(24 * time.Hour)
	if n := d.functions(); n != 0 {
		t.Fatalf("%d functions are listed without a worker or a call", n)
	}
	return d
}

func TestDeadPool_CallsAreRefused_IsKnownWithItsFiguresUntilTheyStop(t *testing.T) {
	for door, call := range map[string]func(*desk){
		"Submit":   func(d *desk) { d.submit(failFast) },
		"a border": func(d *desk) { d.s.Pools.CountNoWorker(d.now, "f") },
	} {
		d := deadPool(t)
		for range 10 {
			call(d)
			d.pass(4 * time.Minute)
			if got := troublesOf(d.s, d.now); len(got) != 1 || got[0].kind != unserved {
				t.Fatalf("%s: the troubles are %+v", door, got)
			}
		}
		totals, errors := d.function().Totals, d.s.Pools.CallErrors(d.now, "f")
		if totals.Succeeded != 3 || totals.Calls[measure.CallRefused] != 10 || len(errors) != 1 || errors[0].Count != 10 {
			t.Errorf("%s: the totals are %+v, and the errors %+v", door, totals, errors)
		}
		if measured := d.s.Measures(d.now)[0].Totals; measured != totals {
			t.Errorf("%s: the metrics have %+v, want %+v", door, measured, totals)
		}
		d.pass(2 * time.Minute)
		if _, hasDeadline := d.s.NextDeadline(); d.functions() != 0 || hasDeadline {
			t.Errorf("%s: six minutes after the last call, the function or its timer is left", door)
		}
	}
}

func TestDeadPool_OneCallTimesOut_IsATrouble(t *testing.T) {
	d := deadPool(t)
	d.submit()
	d.pass(time.Minute)
	if got := troublesOf(d.s, d.now); len(got) != 1 || got[0].kind != unserved {
		t.Errorf("the troubles are %+v", got)
	}
}

func TestDeadPool_WorkerReturnsAndLeaves_ItsLostCallsAreHistory(t *testing.T) {
	d := deadPool(t)
	d.submit(failFast)
	d.leave(d.join("new"))
	if got := troublesOf(d.s, d.now); len(got) > 0 {
		t.Errorf("the troubles are %+v", got)
	}
}

func TestDeadPool_MadeUpNames_TakeNoMemoryAndAreNoTrouble(t *testing.T) {
	d := deadPool(t)
	before := d.s.Memory()
	for i := range 5000 {
		name := fmt.Sprint("made-up-", i)
		d.submit(failFast, func(t *task.Task) { t.Function = name })
		d.s.Pools.CountNoWorker(d.now, name)
		d.s.Pools.CountAnswer(d.now, name, measure.Answer{Status: 401})
	}
	if got := troublesOf(d.s, d.now); len(got) > 0 || d.s.Memory() != before {
		t.Errorf("the troubles are %+v, and the memory has gone from %+v to %+v", got, before, d.s.Memory())
	}
}

func TestDeadPool_EndlessNames_StayWithinTheirCountedBytes(t *testing.T) {
	d := newDesk(t, balance.Options{MaxMemory: 64 << 20})
	before := liveHeap()
	for i := range 5000 {
		name := fmt.Sprint("f", i)
		ses := d.s.Join(d.now, balance.Registration{WorkerID: "w", Functions: []string{name}, Slots: 1})
		d.s.Pools.CountAnswer(d.now, name, measure.Answer{Status: 200})
		d.leave(ses)
		d.submit(failFast, func(t *task.Task) { t.Function = name })
	}
	counted, grown := d.s.Memory().Keys, liveHeap()-before
	if n := d.functions(); n != 1000 || grown > counted+256<<10 {
		t.Errorf("%d functions are kept; they count as %d bytes, and take %d", n, counted, grown)
	}
}

func TestDeadPool_NameHasLimitsAndNeverAWorker_IsATrouble(t *testing.T) {
	d := newDesk(t, balance.Options{})
	d.s.LimitFunction(d.now, "f", task.FunctionLimits{MaxRunning: 1})
	d.submit(failFast)
	if got := troublesOf(d.s, d.now); len(got) != 1 || got[0].kind != unserved {
		t.Errorf("the troubles are %+v", got)
	}
}
