package dispatch

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"reparto/gen/reason"
	"reparto/internal/core/balance"
	"reparto/internal/core/task"
	"reparto/internal/store/memory"
	"reparto/internal/store/storetest"
)

// stepper is a worker of the function f, with one slot, and the assignment that it has.
type stepper struct {
	Assignment
	t      *testing.T
	d      *Dispatcher
	store  *storetest.Faulty
	ses    *session
	number uint32
	pages  bool // the next session knows pages
}

// withRun runs test with the task "p" assigned.
func withRun(t *testing.T, o Options, test func(t *testing.T, w *stepper)) {
	synctest.Test(t, func(t *testing.T) {
		m := memory.New()
		w := &stepper{t: t, store: storetest.NewFaulty(m)}
		o.Store, o.Cold, o.Heartbeat = w.store, m, time.Minute
		w.d = open(t, o)
		p := ownedBy("ann", ofFunction("f", dependent("p")))
		p.Key, p.Priority, p.MaxAttempts, p.Metadata = "k", 2, 2, map[string]string{task.TraceParent: "trace", "own": "1"}
		enqueueGraph(t, w.d, p)
		w.connect()
		w.want("p:")
		test(t, w)
		synctest.Wait()
		checkInvariants(t, w.d)
	})
}

func (w *stepper) connect(claims ...Claim) {
	var err error
	if w.ses, err = w.d.attach(Registration{WorkerID: "w", Slots: 1, Functions: []string{"f"}, Saves: true, Pages: w.pages, Running: claims}); err != nil {
		w.t.Fatal(err)
	}
}

func (w *stepper) restart(claims ...Claim) {
	synctest.Wait()
	w.d.Close()
	w.d = open(w.t, w.d.Options())
	w.connect(claims...)
}

// frame returns the next frame that is accepted, within ten minutes.
func (w *stepper) frame(accept func(*Frame) bool) Frame {
	w.t.Helper()
	for began := time.Now(); time.Since(began) < 10*time.Minute; w.ses.Heard() {
		if f := next(w.t, w.ses); accept(&f) {
			w.ses.Sent()
			checkInvariants(w.t, w.d)
			return f
		}
	}
	w.t.Fatal("no such frame has come")
	return Frame{}
}

func (w *stepper) take() {
	w.t.Helper()
	w.Assignment, w.number = w.frame(func(f *Frame) bool { return len(f.Assign) > 0 }).Assign[0], 0
}

// want takes the next assignment, and compares its steps and children.
func (w *stepper) want(want string) {
	w.t.Helper()
	w.take()
	got := w.TaskID + ":"
	for _, s := range w.Steps {
		got += fmt.Sprintf(" %s=%s", s.Name, s.Value)
	}
	if got += describeChildren(w.Inputs); got != want {
		w.t.Fatalf("assigned %q, want %q", got, want)
	}
}

func describeChildren(inputs []Input) (text string) {
	for _, in := range inputs {
		text += fmt.Sprintf(" %s/%v", in.Name, in.State)
	}
	return text
}

func (w *stepper) send(saves ...Save) {
	for i := range saves {
		w.number++
		saves[i].Token, saves[i].Number = w.Token, w.number
	}
	w.ses.Saves(saves)
}

func (w *stepper) saved() Saved {
	w.t.Helper()
	return w.frame(func(f *Frame) bool { return len(f.Saved) > 0 }).Saved[0]
}

// try returns the answer to a save, and its errors.
func (w *stepper) try(s Save) (Saved, error) {
	w.t.Helper()
	w.send(s)
	got := w.saved()
	err := got.Err
	for i := range got.Children {
		err = errors.Join(err, got.Children[i].Err)
	}
	return got, err
}

func (w *stepper) save(s Save) Saved {
	w.t.Helper()
	got, err := w.try(s)
	if err != nil {
		w.t.Fatal(err)
	}
	return got
}

func (w *stepper) wantRefused(s Save, want reason.Reason) {
	w.t.Helper()
	_, err := w.try(s)
	if e, is := errors.AsType[*task.StepError](err); !is || e.Reason != want {
		w.t.Errorf("got %v, want %s", err, want)
	}
}

// start starts a child of the function of its name, and returns its ID.
func (w *stepper) start(name string) string {
	w.t.Helper()
	return w.save(childSave(name, name)).Children[0].Task.ID
}

func (w *stepper) suspend(waits ...task.Suspend) {
	w.ses.Results([]Result{{TaskID: w.TaskID, Token: w.Token, Failure: &task.Failure{Reason: task.ReasonCancelled, Retry: true}, Suspend: waits}})
}

func (w *stepper) wantState(id string, state task.State, why string) *task.Record {
	w.t.Helper()
	synctest.Wait()
	r, err := w.d.Task(w.t.Context(), id)
	if err != nil || r.State != state || why != "" && r.Reason() != why {
		w.t.Fatalf("%s: %+v, %v; want %v %s", id, r, err, state, why)
	}
	return r
}

func (w *stepper) limit(function string, l task.FunctionLimits) {
	if err := w.d.SetFunctionLimits(w.t.Context(), function, l); err != nil {
		w.t.Fatal(err)
	}
}

func stepSave(kind task.StepKind, name, value string) Save {
	return Save{Steps: []task.Step{{Name: name, Kind: kind, Value: []byte(value)}}}
}

func manySteps(n int) (s Save) {
	for i := range n {
		s.Steps = append(s.Steps, task.Step{Name: fmt.Sprint("s", i), Kind: task.PlainStep})
	}
	return s
}

func childSave(function string, names ...string) (s Save) {
	for _, name := range names {
		s.Children = append(s.Children, Child{Name: name, Enqueuing: Enqueuing{Task: dependent(function)}})
	}
	return s
}

func allOf(names ...string) task.Suspend { return task.Suspend{Children: names} }

func TestSaves_Steps_TakeOneWriteEachAndResetTheFailures(t *testing.T) {
	withRun(t, Options{}, func(t *testing.T, w *stepper) {
		before := w.store.Writes()
		w.save(stepSave(task.PlainStep, "a", "first"))
		w.save(stepSave(task.PlainStep, "a", "second"))
		synctest.Wait() // a repeat writes only its number, and its answer does not wait for that
		w.save(stepSave(task.Checkpoint, "at", "1"))
		w.save(stepSave(task.Checkpoint, "at", "2"))
		if n := w.store.Writes() - before; n != 4 {
			t.Errorf("%d writes, want 4", n)
		}
		w.restart(Claim{TaskID: "p", Attempt: 1, Token: w.Token})
		w.number = 2 // a repeat
		w.save(stepSave(task.Checkpoint, "at", "1"))
		fail(w.ses, w.Assignment, task.Failure{Reason: "X", Retry: true})
		w.wantRefused(stepSave(task.PlainStep, "late", ""), reason.StaleAssignment)
		w.want("p: a=first at=2")
		w.save(stepSave(task.PlainStep, "b", ""))
		fail(w.ses, w.Assignment, task.Failure{Reason: "X", Retry: true})
		w.want("p: a=first at=2 b=")
		w.save(stepSave(task.Checkpoint, "at", "3"))
		fail(w.ses, w.Assignment, task.Failure{Reason: "X", Retry: true})
		w.wantState("p", task.Failed, "X")
	})
}

func TestSaves_StoreFails_AnswerWaitsForTheWrite(t *testing.T) {
	for _, save := range []func() Save{func() Save { return manySteps(1) }, func() Save { return childSave("c", "c") }} {
		withRun(t, Options{}, func(t *testing.T, w *stepper) {
			w.store.FailAfter(errors.New("down"))
			time.AfterFunc(5*time.Second, func() { w.store.Fail(nil) })
			began := time.Now()
			if w.save(save()); time.Since(began) < 5*time.Second {
				t.Error("answered before the write")
			}
		})
	}
}

func TestSaves_Misuse_IsRefusedByName(t *testing.T) {
	withRun(t, Options{}, func(t *testing.T, w *stepper) {
		w.save(manySteps(1))
		w.wantRefused(stepSave(task.PlainStep, "a\n", ""), reason.InvalidStep)
		w.wantRefused(stepSave(task.Checkpoint, "s0", ""), reason.StepNameReused)
		w.wantRefused(childSave("c", "s0"), reason.StepNameReused)
		w.wantRefused(childSave("c", "twice", "twice"), reason.StepNameReused)
		w.wantRefused(Save{Wait: new(allOf("s0"))}, reason.InvalidStep)
		w.wantRefused(Save{Wait: new(allOf())}, reason.InvalidStep)
		w.wantRefused(stepSave(task.PlainStep, "big", strings.Repeat("x", task.DefaultMaxPayload)), reason.NotesTooLarge)
		w.wantRefused(manySteps(task.MaxSteps+1), reason.TooManySteps)
		w.wantRefused(Save{Children: []Child{{Name: "c", Enqueuing: Enqueuing{Task: dependent("c", "p")}}}}, reason.ChildBehindAncestor)
		w.limit("f", task.FunctionLimits{KeyOrder: task.StrictOrder})
		w.wantRefused(childSave("f", "c"), reason.ChildBehindAncestor)
		w.d.LimitOwners(OwnerLimits{Bytes: 4000}, nil)
		w.save(stepSave(task.PlainStep, "within twice the quota", strings.Repeat("x", 4000)))
		if _, err := w.try(stepSave(task.PlainStep, "big", strings.Repeat("x", 4000))); !overLimit(err) {
			t.Errorf("a step beyond twice the quota: %v", err)
		}
		w.suspend(allOf("unknown"))
		w.wantState("p", task.Failed, string(reason.InvalidStep))
	})
}

func TestSaves_LaterAttemptHasSaved_EarlierOneCountsNoMore(t *testing.T) {
	withRun(t, Options{}, func(t *testing.T, w *stepper) {
		first := w.Assignment
		w.connect()
		w.want("p:")
		w.start("a")
		w.suspend(allOf("a"))
		w.connect(Claim{TaskID: "p", Attempt: 1, Token: first.Token})
		w.Assignment = first
		w.wantRefused(manySteps(1), reason.StaleAssignment)
		answer(w.ses, first, "stale")
		w.wantState("p", task.Scheduled, "")
	})
}

func TestSuspend_Waits_SurviveRestartsAndAreNoRetries(t *testing.T) {
	withRun(t, Options{}, func(t *testing.T, w *stepper) {
		for _, name := range []string{"a", "b", "c", "d"} {
			w.start(name)
		}
		w.suspend(allOf("a", "b"))
		child := runNode(t, w.d, "a")
		if r := w.wantState(child.TaskID, task.Succeeded, ""); r.Owner != "ann" || r.Key != "k" || r.Priority != 2 || fmt.Sprint(r.Metadata) != "map[traceparent:trace]" {
			t.Errorf("the child has inherited %+v", r.Task)
		}
		w.restart()
		w.wantState("p", task.Scheduled, "")
		runNode(t, w.d, "b")
		w.want("p: a/SUCCEEDED b/SUCCEEDED c/NONE d/NONE")
		nap, began := task.Suspend{SleepName: "nap", Sleep: time.Minute}, time.Now()
		w.suspend(task.Suspend{Children: []string{"c", "d"}, Any: true}, nap)
		time.Sleep(time.Second)
		w.restart()
		runNode(t, w.d, "d")
		w.want("p: a/SUCCEEDED b/SUCCEEDED c/NONE d/SUCCEEDED")
		w.suspend(nap, allOf("c"))
		w.want("p: nap= a/SUCCEEDED b/SUCCEEDED c/NONE d/SUCCEEDED")
		runNode(t, w.d, "c")
		w.suspend(allOf("c"))
		if w.take(); time.Since(began) != time.Minute {
			t.Errorf("a sleep of a minute and an early child took %v", time.Since(began))
		}
		if r, f := w.wantState("p", task.Running, ""), w.d.Functions("e", 1)[0]; r.FailedAttempts+r.LostAttempts > 0 || f.Totals.Retried > 0 {
			t.Errorf("a suspension was counted: %+v, %+v", r, f)
		}
	})
}

func TestSuspend_OlderWorkerAndNewerTaskOfItsKey_TaskWaits(t *testing.T) {
	withRun(t, Options{}, func(t *testing.T, w *stepper) {
		w.limit("f", task.FunctionLimits{OnLimit: task.KeepLatest})
		w.start("a")
		w.ses.Drain()
		w.suspend(task.Suspend{SleepName: "nap"})
		newer := ownedBy("ann", ofFunction("f", dependent("newer")))
		newer.Key = "k"
		enqueueGraph(t, w.d, newer)
		if a := runNode(t, w.d, "f"); a.TaskID != "newer" {
			t.Errorf("a worker without saves got %s", a.TaskID)
		}
		runNode(t, w.d, "a") // the queued task grows
		checkInvariants(t, w.d)
		w.connect()
		w.want("p: nap= a/SUCCEEDED")
	})
}

func TestSuspend_ManySleepers_BecomeColdAndWake(t *testing.T) {
	withRun(t, Options{Balance: balance.Options{Window: 4}}, func(t *testing.T, w *stepper) {
		const n = 30
		for i := range n {
			w.suspend(task.Suspend{SleepName: "nap", Sleep: time.Minute})
			enqueueGraph(t, w.d, ofFunction("f", dependent(backlogID(i))))
			w.take()
		}
		if warm := warmTasks(w.d); warm > 6 || w.d.waits.Awaited() > 0 {
			t.Errorf("%d of %d sleepers are in memory", warm, n)
		}
		for range n {
			answer(w.ses, w.Assignment, "")
			if w.take(); len(w.Steps) != 1 {
				t.Fatalf("%s has the steps %+v", w.TaskID, w.Steps)
			}
		}
	})
}

func TestChildren_OneSlot_CompletesTheDeepestTree(t *testing.T) {
	withRun(t, Options{}, func(t *testing.T, w *stepper) {
		for range task.MaxDepth {
			w.start("f")
			w.suspend(allOf("f"))
			w.take()
		}
		w.wantRefused(childSave("f", "f"), reason.TooManyLevels)
		for range task.MaxDepth {
			answer(w.ses, w.Assignment, "")
			w.take()
		}
		answer(w.ses, w.Assignment, "")
		if w.wantState("p", task.Succeeded, ""); w.d.waits.Awaited()+len(w.d.runs.open) > 0 {
			t.Error("subscriptions or saves are left")
		}
	})
}

func TestChildren_CrashAfterTheParentsEnd_AreCancelledUnlessDetached(t *testing.T) {
	withRun(t, Options{Balance: balance.Options{Window: 1}}, func(t *testing.T, w *stepper) {
		s := childSave("c", "detached", "a", "b", "c", "d", "e", "f", "g")
		s.Children[0].Detach = true
		children := w.save(s).Children
		w.store.Refuse(func(c *task.Change) string { return map[bool]string{true: "no"}[c.Key() != "p"] })
		answer(w.ses, w.Assignment, "")
		synctest.Wait()
		w.store.Refuse(nil)
		w.restart()
		w.wantState(children[0].Task.ID, task.Queued, "")
		for _, c := range children[1:] {
			w.wantState(c.Task.ID, task.Cancelled, task.CancelParentFinished)
		}
	})
}

func TestChildren_ParentIsRetried_UnhandledFailuresRunAgain(t *testing.T) {
	withRun(t, Options{}, func(t *testing.T, w *stepper) {
		w.start("good")
		w.start("handled")
		early, open := w.start("early"), w.start("open")
		runNode(t, w.d, "good")
		failNode(t, w.d, "handled", "")
		failNode(t, w.d, "early", "")
		w.save(Save{Wait: new(allOf("handled"))})
		w.save(manySteps(1))
		if got := w.save(Save{Wait: new(allOf("early", "good"))}); !got.Ready || describeChildren(got.Inputs) != " good/SUCCEEDED early/FAILED" {
			t.Errorf("the wait returned %+v", got)
		}
		fail(w.ses, w.Assignment, task.Failure{Reason: "X"})
		w.wantState(open, task.Cancelled, task.CancelParentFinished)
		retryNode(t, w.d, "p")
		w.want("p: s0= good/SUCCEEDED handled/FAILED")
		if w.start("early") != early || w.start("open") != open {
			t.Error("a name has got a second child")
		}
		w.suspend(allOf("early", "open"))
		w.restart()
		runNode(t, w.d, "early")
		runNode(t, w.d, "open")
		w.want("p: s0= good/SUCCEEDED handled/FAILED early/SUCCEEDED open/SUCCEEDED")
	})
}

func TestChildren_WaitClosesACycle_ChildCountsAsFailed(t *testing.T) {
	withRun(t, Options{}, func(t *testing.T, w *stepper) {
		w.limit("f", task.FunctionLimits{KeyOrder: task.StrictOrder})
		s := childSave("f", "next")
		s.Children[0].Detach = true
		w.save(s)
		w.suspend(allOf("next"))
		w.take()
		if got := w.save(Save{Wait: new(allOf("next"))}); !got.Ready || got.Inputs[0].Failure.Reason != string(reason.ChildBehindAncestor) {
			t.Errorf("the wait returned %+v", got)
		}
	})
}

func TestWait_LargeRun_KeepsItsSlotWhileThatIsIdle(t *testing.T) {
	withRun(t, Options{}, func(t *testing.T, w *stepper) {
		wait := func(what string, s task.Suspend, ready bool, took time.Duration) {
			t.Helper()
			began := time.Now()
			if got := w.save(Save{Wait: &s}); got.Ready != ready || time.Since(began) != took {
				t.Errorf("%s: ready %v after %v, want %v after %v", what, got.Ready, time.Since(began), ready, took)
			}
		}
		w.start("a")
		w.start("b")
		wait("small run", allOf("a"), false, 0)
		w.save(manySteps(98))
		time.AfterFunc(70*time.Millisecond, func() {
			ses := attach(t, w.d, "other", 1, "a")
			answer(ses, assigned(t, ses), "")
		})
		wait("fast child", allOf("a"), true, 70*time.Millisecond)
		wait("slow child", allOf("b"), false, 400*time.Millisecond)
		wait("short sleep", task.Suspend{SleepName: "nap", Sleep: time.Millisecond}, true, time.Millisecond)
		wait("long sleep", task.Suspend{SleepName: "night", Sleep: time.Minute}, false, 0)
		for range 4 {
			w.suspend(allOf("a"))
			w.take()
		}
		wait("slow child, after many replays", allOf("b"), false, 204*time.Second)
		time.AfterFunc(time.Millisecond, func() { enqueueGraph(t, w.d, dependent("f")) })
		wait("slot is needed", allOf("b"), false, holdCheck)
	})
}

func TestSendQueue_LargeAnswers_ShareNoFrame(t *testing.T) {
	o, large := sendQueue{clock: newClock().stopwatch}, make([]byte, MaxFrameBytes)
	for range 2 {
		o.stage(Assignment{Payload: large})
		o.putSaved(Saved{Inputs: []Input{{Input: task.Input{Result: large}}}})
	}
	got := ""
	for f := (Frame{}); o.take(&f); {
		got += fmt.Sprintf("%d+%d ", len(f.Assign), len(f.Saved))
	}
	if want := "1+0 0+1 1+0 0+1 "; got != want {
		t.Errorf("frames of assignments and answers: %s, want %s", got, want)
	}
}

func TestChildren_BacklogOfRunsExceedsMemory_NoneIsRefused(t *testing.T) {
	withRun(t, Options{Balance: balance.Options{Window: 4, MaxWarmTasks: 64}}, func(t *testing.T, w *stepper) {
		const runs = 80
		for i := range runs {
			enqueueGraph(t, w.d, ofFunction("f", dependent(backlogID(i))))
		}
		answer(w.ses, w.Assignment, "")
		for range 5 * runs { // each has a child and a grandchild
			time.Sleep(time.Millisecond)
			if w.take(); len(w.Inputs) > 0 || w.wantState(w.TaskID, task.Running, "").Run().Parent.Depth == 2 {
				answer(w.ses, w.Assignment, "")
			} else {
				w.start("f")
				w.suspend(allOf("f"))
			}
		}
		w.wantState(backlogID(runs-1), task.Succeeded, "")
	})
}

func TestChildren_ParentEnds_ItsSlotStartsNone(t *testing.T) {
	withRun(t, Options{}, func(t *testing.T, w *stepper) {
		child := w.start("f")
		answer(w.ses, w.Assignment, "")
		if r := w.wantState(child, task.Cancelled, task.CancelParentFinished); len(r.Attempts) > 0 {
			t.Error("the child was assigned after its parent's end")
		}
	})
}

func TestChildren_KeepLatestAndMemoryIsCrowded_ReplaceColdTasks(t *testing.T) {
	withRun(t, Options{Balance: balance.Options{Window: 4, MaxWarmTasks: 64}}, func(t *testing.T, w *stepper) {
		w.limit("f", task.FunctionLimits{OnLimit: task.KeepLatest})
		const backlog = 80
		for i := range backlog {
			old := ownedBy("ann", ofFunction("f", dependent(backlogID(i))))
			old.Key, old.Priority = old.ID, 2
			time.Sleep(time.Millisecond)
			enqueueGraph(t, w.d, old)
		}
		last, save := backlogID(backlog-1), childSave("f", "newest")
		save.Children[0].Task.Key = last
		w.save(save)
		w.suspend(allOf("newest"))
		for range backlog + 1 { // with the child and its parent, and without the last
			w.take()
			answer(w.ses, w.Assignment, "")
		}
		w.wantState(last, task.Cancelled, task.CancelSuperseded)
	})
}
