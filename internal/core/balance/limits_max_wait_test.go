package balance

import (
	"strings"
	"testing"
	"time"

	"reparto/internal/core/task"
)

const maxWait = 2 * time.Second

// storedCall makes a call one of a function with a home or a line.
func storedCall(t *task.Task) {
	enqueued(t)
	t.Durable.Submitted, t.OwnID, t.Fingerprint = true, true, t.QuickContent()
}

// wantMaxWaitAfter checks that MaxWait ends a call exactly so long from now, and how its message ends.
func (r *rig) wantMaxWaitAfter(d time.Duration, id, cure string) {
	r.t.Helper()
	if d > 0 {
		r.pass(d - 1)
		r.wantUnfinished(id)
	}
	r.pass(min(d, 1))
	o := r.outcomes[id]
	if !o.WaitedTooLong() || o.Attempt != 0 || !strings.HasSuffix(o.Failure.Message, cure) {
		r.t.Fatalf("%s has the outcome %+v with %+v", id, o, o.Failure)
	}
}

func (r *rig) wantUnfinished(id string) {
	r.t.Helper()
	if o, ended := r.outcomes[id]; ended {
		r.t.Fatalf("%s has ended as %v with %+v", id, o.State, o.Failure)
	}
}

func TestMaxWait_WhateverHoldsACallBack_EndsOnlyThatCall(t *testing.T) {
	for name, c := range map[string]struct {
		limits task.FunctionLimits
		slots  int
		stored bool
	}{
		"a full worker":   {slots: 1},
		"max-running":     {task.FunctionLimits{MaxRunning: 1}, 9, false},
		"key-max-running": {task.FunctionLimits{KeyMaxRunning: 1}, 9, false},
		"a rate":          {task.FunctionLimits{Rate: task.Rate{Count: 1, Per: time.Hour}}, 9, false},
		"a home":          {task.FunctionLimits{Scope: task.ScopeCluster}, 1, true},
		"a strict order":  {task.FunctionLimits{KeyOrder: task.StrictOrder}, 9, true},
	} {
		t.Run(name, func(t *testing.T) {
			c.limits.MaxWait = maxWait
			r, kind := newRig(t, Options{}, c.limits), func(*task.Task) {}
			if c.stored {
				kind = storedCall
			}
			r.join("w", c.slots)
			running, job, call := r.submit("a", 1, kind), r.submit("a", 1, enqueued), r.submit("a", 1, kind)
			r.write()
			r.wantMaxWaitAfter(maxWait, call, "within 2s, the max-wait of function f: try again later")
			r.pass(time.Minute)
			r.wantUnfinished(running)
			r.wantUnfinished(job)
		})
	}
}

func TestMaxWait_NoWorker_SaysSo(t *testing.T) {
	r := newRig(t, Options{}, task.FunctionLimits{MaxWait: maxWait})
	r.wantMaxWaitAfter(maxWait, r.submit("a", 3), "no worker offers the function")
	if got, _ := r.s.Pools.Facts(r.now, "", 1); len(got) != 1 || !got[0].Unserved {
		t.Errorf("the facts are %+v", got)
	}
}

func TestMaxWait_PausedFunction_SaysSo(t *testing.T) {
	r := poolRig(t, task.FunctionLimits{MaxWait: maxWait}, 1)
	r.s.Pause(r.now, "f", true)
	r.wantMaxWaitAfter(maxWait, r.submit("a", 1), "the function is paused")
}

func TestMaxWait_ShorterTimeout_IsAnOrdinaryExpiry(t *testing.T) {
	r := newRig(t, Options{}, task.FunctionLimits{MaxWait: maxWait})
	id := r.submit("a", 1, r.within(time.Second))
	r.pass(time.Second)
	if o := r.outcomes[id]; o.State != task.Expired || o.WaitedTooLong() {
		t.Errorf("the outcome is %+v", o)
	}
}

func TestMaxWait_Debounce_DoesNotCount(t *testing.T) {
	for _, step := range []time.Duration{0, time.Hour, -time.Hour} { // of the wall clock
		r := newRig(t, Options{}, task.FunctionLimits{MaxWait: maxWait, KeyDebounce: time.Minute})
		id := r.submit("a", 1, storedCall)
		r.write()
		r.s.Stepped(r.now, step)
		r.wantMaxWaitAfter(time.Minute+maxWait, id, "")
	}
}

func TestMaxWait_EnqueueJoinsAStoredCall_ItWaitsLikeAJob(t *testing.T) {
	r := newRig(t, Options{}, task.FunctionLimits{MaxWait: maxWait, KeyOrder: task.StrictOrder})
	id := r.submit("a", 2, storedCall)
	r.submit("a", 1, func(t *task.Task) { t.ID = id; storedCall(t); t.Durable.Submitted = false })
	r.write()
	r.pass(time.Minute)
	r.wantUnfinished(id)
}

func TestMaxWait_HandlerMayHaveBegun_TheCallWaitsOn(t *testing.T) {
	answer := func(reason string) func(*rig, *Session) {
		return func(r *rig, ses *Session) {
			r.s.Drain(ses)
			r.answer(0, &task.Failure{Reason: reason, Retry: true})
		}
	}
	for name, end := range map[string]func(*rig, *Session){
		"failed":     answer("BUSY"),
		"given back": answer(task.ReasonCancelled),
		"lost":       func(r *rig, ses *Session) { r.s.Leave(r.now, disconnected(r.now, ses)) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, Options{}, task.FunctionLimits{MaxWait: maxWait})
			ses := r.join("w", 1)
			id := r.submit("a", 1)
			end(r, ses)
			r.pass(time.Minute)
			r.wantUnfinished(id)
			r.join("next", 1)
			r.wantStarted("a a")
		})
	}
}

func TestMaxWait_AssignmentReachesNoWorker_CountsFromTheArrival(t *testing.T) {
	for name, c := range map[string]struct {
		node string
		undo func(r *rig, a attempt)
	}{
		"a peer returns it": {"b", func(r *rig, a attempt) { r.s.Handovers.Return(r.now, a.ses, []uint64{a.Token}) }},
		"it can't be sent":  {"", func(r *rig, a attempt) { r.s.Unassign(r.now, a.ses, a.Token, time.Minute) }},
		"the session ends first": {"", func(r *rig, a attempt) {
			r.s.Leave(r.now, Leaving{Session: a.ses, Heard: r.now, Unsent: []uint64{a.Token}})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			for held, left := range map[time.Duration]time.Duration{maxWait / 4: maxWait * 3 / 4, 2 * maxWait: 0} {
				r := newRig(t, Options{}, task.FunctionLimits{MaxWait: maxWait})
				r.s.Join(r.now, Registration{WorkerID: "w", Node: c.node, Functions: []string{"f"}, Slots: 1})
				id := r.submit("a", 1)
				r.pass(held)
				r.wantUnfinished(id)
				c.undo(r, r.running[0])
				r.settle()
				r.wantMaxWaitAfter(left, id, "")
			}
		})
	}
}

func TestMaxWait_ChangedWhileCallsWait_AppliesToThem(t *testing.T) {
	r := newRig(t, Options{}, task.FunctionLimits{MaxWait: maxWait})
	older := r.submit("a", 1)
	r.limit(task.FunctionLimits{})
	r.pass(time.Minute)
	newer := r.submit("a", 1)
	r.limit(task.FunctionLimits{MaxWait: 10 * time.Minute})
	r.pass(time.Second)
	r.wantUnfinished(older)
	r.limit(task.FunctionLimits{MaxWait: maxWait})
	r.wantMaxWaitAfter(0, older, "")
	r.wantMaxWaitAfter(maxWait-time.Second, newer, "")
}

func TestMaxWait_SlotIsFreedBeforeALateTick_TheCallDoesNotStart(t *testing.T) {
	r := poolRig(t, task.FunctionLimits{MaxWait: maxWait}, 1)
	r.submit("a", 1)
	late := r.submit("b", 1)
	r.now = r.now.Add(maxWait)
	r.submit("c", 1)
	r.answer(0, nil)
	r.wantStarted("a c")
	r.wantMaxWaitAfter(0, late, "")
}

func TestMaxWait_StoredCallsAreCold_TheyEndInTime(t *testing.T) {
	const wait = time.Minute
	r := newColdRig(t, Options{Window: 8})
	r.s.LimitFunction(r.now, "f", task.FunctionLimits{Scope: task.ScopeCluster, MaxWait: wait})
	for n := range 60 {
		call := r.task(n, "")
		call.Durable.TTL, call.Durable.Submitted = 24*time.Hour, n >= 50 // behind 50 jobs
		r.enqueue(call)
	}
	r.advance(wait / 2)
	if r.s.Cold() < 40 || len(r.outcomes) > 0 {
		t.Fatalf("%d tasks are cold, and %d have ended", r.s.Cold(), len(r.outcomes))
	}
	r.advance(wait/2 + time.Millisecond)
	if len(r.outcomes) != 10 || r.outcomes["t00059"] != task.Expired {
		t.Errorf("the outcomes are %v, want those of the ten calls", r.outcomes)
	}
}

func TestCuringMaxWait_PatienceAndRunTime_LeavesTimeToRun(t *testing.T) {
	const s, ms = time.Second, time.Millisecond
	for _, c := range []struct{ patience, run, want time.Duration }{
		{15 * s, 2 * s, 6 * s}, {15 * s, 0, 7 * s}, {15 * s, 20 * s, s}, {999 * ms, 100 * ms, 400 * ms}, {0, 0, ms},
	} {
		if got := curingMaxWait(c.patience, c.run); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
