package dispatch

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/balance"
	"reparto/internal/core/balance/ledger"
	"reparto/internal/core/task"
	"reparto/internal/engine/problem"
)

// tight has room for one task in memory, so all relatives become dormant.
var tight = Options{Balance: balance.Options{MaxWarmTasks: 1}}

// approval is the run "p", which waits for its manual child "ask" and has the clean-up "undo".
type approval struct {
	*stepper
	ask, undo string
}

func startChildren(w *stepper) approval {
	ask, undo := childSave("undo", "ask"), childSave("undo", "undo")
	ask.Children[0].Task.Durable.Manual = true
	undo.Children[0].CleanUp, undo.Children[0].Detach = true, true
	return approval{w, w.save(ask).Children[0].Task.ID, w.save(undo).Children[0].Task.ID}
}

func startApproval(w *stepper) approval {
	f := startChildren(w)
	w.suspend(allOf("ask"))
	return f
}

func withDormantApproval(t *testing.T, test func(*testing.T, approval)) {
	withRun(t, tight, func(t *testing.T, w *stepper) {
		f := startApproval(w)
		f.wantWarm(0)
		test(t, f)
		f.rest()
		wantMarks(t, w.store, task.EndMark, 0)
	})
}

// rest lets some seconds of the bubble's time pass.
func (w *stepper) rest() {
	time.Sleep(10 * time.Second)
	synctest.Wait()
}

func (w *stepper) wantWarm(want int) {
	w.t.Helper()
	w.rest()
	checkInvariants(w.t, w.d)
	w.d.mu.Lock()
	defer w.d.mu.Unlock()
	if got := w.d.state.Warm(); got != want || want == 0 && w.d.waits.Awaited() > 0 {
		w.t.Fatalf("%d tasks are in memory, and %d are watched; want %d", got, w.d.waits.Awaited(), want)
	}
}

func (f approval) cancel(id string) {
	f.t.Helper()
	if _, err := f.d.CancelTask(f.t.Context(), id); err != nil {
		f.t.Fatal(err)
	}
}

func TestDormancy_ChildEnds_ParentGoesOnAndDropsItsCleanUp(t *testing.T) {
	withDormantApproval(t, func(_ *testing.T, f approval) {
		f.restart()
		f.wantWarm(0)
		f.cancel(f.ask)
		f.take()
		answer(f.ses, f.Assignment, "")
		f.rest()
		f.wantState(f.undo, task.Cancelled, task.CancelParentSucceeded)
	})
}

func TestDormancy_ParentIsCancelled_ChildEndsAndCleanUpRuns(t *testing.T) {
	withDormantApproval(t, func(t *testing.T, f approval) {
		f.cancel("p")
		f.rest()
		if r := f.wantState(f.ask, task.Cancelled, task.CancelParentFinished); r.Dormant() {
			t.Error("an outcome is dormant, so an older balancer can't read it")
		}
		runNode(t, f.d, "undo")
	})
}

// unreadableMarks is a store whose marks of ends can't be read while broken is set.
type unreadableMarks struct {
	Store
	broken *atomic.Bool
}

func (s unreadableMarks) ReadSettings(ctx context.Context, r task.SettingRange) ([]task.Setting, error) {
	if r.Kind == task.EndMark && s.broken.Load() {
		return nil, errors.New("no answer")
	}
	return s.Store.ReadSettings(ctx, r)
}

// hideMarks restarts the balancer with unreadableMarks.
func (f approval) hideMarks() (broken *atomic.Bool) {
	broken = &atomic.Bool{}
	broken.Store(true)
	f.d.Close()
	o := f.d.Options()
	o.Store = unreadableMarks{f.store, broken}
	f.d = open(f.t, o)
	return broken
}

func TestDormancy_RetryFromANameBeforeTheAlert_WaitsForTheChild(t *testing.T) {
	withDormantApproval(t, func(t *testing.T, f approval) {
		broken := f.hideMarks()
		f.cancel(f.undo)
		f.cancel("p")
		if _, err := f.d.RetryTask(t.Context(), "p", RetryOptions{Retry: task.Retry{From: "ask"}}); !errors.Is(err, errChildrenGoOn) {
			t.Fatalf("got %v, while the child that it forgets is unfinished", err)
		}
		broken.Store(false)
		f.rest()
		if _, err := f.d.RetryTask(t.Context(), "p", RetryOptions{Retry: task.Retry{From: "ask"}}); err != nil {
			t.Fatal(err)
		}
	})
}

func TestDormancy_ParentBeginsAgain_ChildAndCleanUpEnd(t *testing.T) {
	withRun(t, tight, func(_ *testing.T, w *stepper) {
		w.pages = true
		w.restart(Claim{TaskID: "p", Attempt: 1, Token: w.Token})
		f := startChildren(w)
		f.wantWarm(1)
		f.save(Save{BeginAgain: &task.BeginAgain{}})
		f.rest()
		f.wantState(f.ask, task.Cancelled, task.CancelParentFinished)
		f.wantState(f.undo, task.Cancelled, task.CancelParentSucceeded)
	})
}

func TestDormancy_BalancerStopsBeforeTheAlert_TheNextFindsTheMark(t *testing.T) {
	withDormantApproval(t, func(t *testing.T, f approval) {
		broken := f.hideMarks()
		f.cancel(f.ask)
		f.wantWarm(0)
		wantMarks(t, f.store, task.EndMark, 1)
		if stalls := f.d.Info().Stalls; len(stalls) != 1 || stalls[0].Kind != problem.Relatives {
			t.Errorf("the stalls are %+v", stalls)
		}
		f.d.Close()
		broken.Store(false)
		f.restart()
		f.take()
	})
}

func TestDormancy_AllAreHeldForABulkCancel_NoneStarts(t *testing.T) {
	withDormantApproval(t, func(t *testing.T, f approval) {
		ids := []string{f.ask, "p", f.undo}
		stored, err := f.store.GetMany(t.Context(), ids)
		if err = errors.Join(err, f.d.FreezeTasks(t.Context(), stored)); err != nil {
			t.Fatal(err)
		}
		for _, id := range ids {
			f.wantState(id, task.Scheduled, "")
			f.cancel(id)
			f.rest()
		}
	})
}

func TestDormancy_EnoughMemory_RelativesWatchWithoutMarks(t *testing.T) {
	withRun(t, Options{}, func(t *testing.T, w *stepper) {
		w.store.Refuse(func(c *task.Change) string {
			if len(c.EndMarks) > 0 || c.Record != nil && c.Record.Dormant() {
				t.Errorf("%s is dormant, or has the marks %q", c.Key(), c.EndMarks)
			}
			return ""
		})
		f := startApproval(w)
		f.wantWarm(3)
		f.cancel(f.ask)
		f.take()
		answer(f.ses, f.Assignment, "")
		f.wantWarm(0)
	})
}

func TestAttempts_NamesFillTheMemory_FurtherOnesWait(t *testing.T) {
	withRun(t, Options{Balance: balance.Options{MaxMemory: testMemory}}, func(t *testing.T, w *stepper) {
		enqueueGraph(t, w.d, ofFunction("f", dependent("next")), dependent("other"))
		w.save(manySteps(testMemory / ledger.NameBytes))
		if _, err := w.d.attach(Registration{Slots: 1, Functions: []string{"f"}}); err != nil {
			t.Fatal(err)
		}
		w.wantState("next", task.Queued, "")
		if stalls := w.d.Info().Stalls; len(stalls) != 1 || stalls[0].Kind != problem.Memory || stalls[0].Function != "f" {
			t.Errorf("the stalls are %+v", stalls)
		}
		runNode(t, w.d, "other")
		w.suspend(task.Suspend{SleepName: "nap", Sleep: time.Minute})
		w.wantState("next", task.Running, "")
	})
}

// slowNotes is a store that reads notes only once its gate is closed.
type slowNotes struct {
	Store
	gate chan struct{}
}

func (s slowNotes) Notes(ctx context.Context, q task.NoteQuery) (map[string][]task.Note, error) {
	<-s.gate
	return s.Store.Notes(ctx, q)
}

func TestDormancy_ChildrenEndFasterThanParentsAreRead_TheOthersStayCold(t *testing.T) {
	withDormantApproval(t, func(t *testing.T, f approval) {
		asks := []string{f.ask}
		for i := range 4 {
			enqueueGraph(t, f.d, ownedBy("ann", ofFunction("f", dependent(name(i)))))
			f.take()
			asks = append(asks, startApproval(f.stepper).ask)
			f.wantWarm(0)
		}
		f.d.Close()
		o, gate := f.d.Options(), make(chan struct{})
		defer close(gate)
		o.Store = slowNotes{f.store, gate}
		f.d = open(t, o)
		for _, id := range asks {
			f.cancel(id)
			f.rest()
		}
		f.wantWarm(2) // one is being read, and one is next
	})
}
