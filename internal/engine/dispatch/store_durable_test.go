package dispatch

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/balance"
	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
)

func openOn(t testing.TB, s Store) *Dispatcher {
	t.Helper()
	d, err := Open(Options{Store: s})
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// Neither the client nor a worker learns of a task before it is on disk, and a result is
// acknowledged only when it is.
func TestEnqueue_WritePending_ReportsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore()
		gate := s.Gate()
		d := openOn(t, s)
		defer d.Close()
		defer close(gate)
		ses := attach(t, d, "w", 1, "f")
		received := make(chan Enqueuing, 1)
		go func() { received <- enqueue(d, durableTask("t", "x")) }()
		synctest.Wait()
		wantNoFrame(t, ses)
		if len(received) > 0 {
			t.Fatal("the task was acknowledged before it was written")
		}
		gate <- struct{}{}
		if e := <-received; e.Err != nil {
			t.Fatal(e.Err)
		}
		a := assigned(t, ses)
		answer(ses, a, "y")
		synctest.Wait()
		var f Frame
		if ses.take(&f) {
			t.Fatalf("%+v was sent before the result was written", f)
		}
		gate <- struct{}{}
		if f = next(t, ses); !slices.Equal(f.Acked, []uint64{a.Token}) {
			t.Fatalf("acknowledged are %x, want %x", f.Acked, a.Token)
		}
		if r, err := d.Task(context.Background(), "t"); err != nil || string(r.Outcome.Result) != "y" || len(r.Attempts) != 1 || r.Attempts[0].Ended.IsZero() {
			t.Fatalf("%+v, %v", r, err)
		}
	})
}

// A draining worker receives the drain notice only after the assignments that were being
// written.
func TestDrain_AssignmentBeingWritten_IsSentFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore()
		d := openOn(t, s)
		defer d.Close()
		mustEnqueue(t, d, durableTask("t", "x"))
		gate := s.Gate()
		defer close(gate)
		ses := attach(t, d, "w", 1, "f")
		ses.Drain()
		synctest.Wait()
		wantNoFrame(t, ses)
		gate <- struct{}{}
		if f := next(t, ses); len(f.Assign) != 1 {
			t.Fatalf("the first frame is %+v, want the task", f)
		} else if f.Drain {
			return // both are in one frame
		}
		synctest.Wait()
		var f Frame
		if !ses.take(&f) || !f.Drain {
			t.Fatalf("after the task there is %+v, want the end", f)
		}
	})
}

// While the store fails, durable tasks are neither acknowledged nor assigned, and
// submitted tasks continue. When the store works again, everything does.
func TestStore_WriteFails_RecoversWithoutLoss(t *testing.T) {
	for _, late := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s := newStore()
			d := openOn(t, s)
			defer d.Close()
			ses := attach(t, d, "w", 2, "f")
			mustEnqueue(t, d, durableTask("before", "x"))
			before := assigned(t, ses)
			failWrites(s, late)
			var down *StoreError
			if e := enqueue(d, durableTask("refused", "x")); !errors.As(e.Err, &down) || !errors.Is(e.Err, errDisk) {
				t.Fatalf("enqueue on a failing disk: %v", e.Err)
			}
			wantNoFrame(t, ses)
			answer(ses, before, "kept") // the result arrives while nothing can be written
			c := newClient()
			submit(t, d, c, 1, newTask("f", "volatile"))
			if a := assigned(t, ses); string(a.Payload) != "volatile" {
				t.Fatalf("%+v was assigned, want the submitted task", a)
			} else {
				answer(ses, a, "done")
			}
			time.Sleep(3 * time.Second)
			if d.Info().StoreError == nil {
				t.Fatal("nobody can see that the store fails")
			}
			s.Fail(nil)
			time.Sleep(3 * time.Second)
			if err := d.Info().StoreError; err != nil {
				t.Fatalf("the store works, but: %v", err)
			}
			if r, err := d.Task(context.Background(), "before"); err != nil || string(r.Outcome.Result) != "kept" {
				t.Fatalf("the result that came meanwhile: %+v, %v", r, err)
			}
			if _, err := d.Task(context.Background(), "refused"); !errors.Is(err, ErrTaskNotFound) {
				t.Fatalf("the refused task: %v", err)
			}
			if stateIn(s, "refused") != task.None {
				t.Fatal("the refused task is left in the store")
			}
			mustEnqueue(t, d, durableTask("after", "x"))
			if a := assigned(t, ses); a.TaskID != "after" {
				t.Fatalf("%s was assigned, want after", a.TaskID)
			}
		})
	}
}

// restart opens another dispatcher on what the first one has written, as after a kill.
func restart(t testing.TB, s *storetest.Faulty) *Dispatcher {
	t.Helper()
	again := newStore()
	for _, r := range allIn(t, s) {
		storetest.Write(t, again, storetest.New(r))
	}
	settings, err := s.Settings(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	for i := range settings {
		storetest.Write(t, again, task.Change{Setting: &settings[i]})
	}
	return openOn(t, again)
}

// After a restart, queued tasks keep their order, and a running task waits for its
// worker. If the worker claims it, it does not run again, and its result is accepted,
// however late. If the worker reconnects without claiming it, it is queued before the
// others.
func TestRestart_UnfinishedTasks_AreRestored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore()
		d := openOn(t, s)
		defer d.Close()
		ses := attach(t, d, "w", 3, "f")
		given := map[string]Assignment{}
		for _, id := range []string{"running", "finished", "lost"} {
			mustEnqueue(t, d, durableTask(id, "p-"+id))
			given[id] = assigned(t, ses)
		}
		for _, id := range []string{"q3", "q1", "q2"} {
			mustEnqueue(t, d, durableTask(id, "p-"+id))
			time.Sleep(time.Millisecond)
		}
		d2 := restart(t, s)
		defer d2.Close()
		again, err := d2.attach(Registration{WorkerID: "w", Slots: 1, Functions: []string{"f"}, Running: []Claim{
			{TaskID: "running", Attempt: 1, Token: given["running"].Token},
			{TaskID: "finished", Attempt: 1, Token: given["finished"].Token, Finished: true},
		}})
		if err != nil {
			t.Fatal(err)
		}
		wantNoFrame(t, again) // the claimed tasks occupy its only slot
		answer(again, given["finished"], "out")
		answer(again, given["running"], "out")
		for _, want := range []string{"lost", "q3", "q1", "q2"} { // the worker did not claim the first
			a := assigned(t, again)
			if a.TaskID != want || string(a.Payload) != "p-"+want {
				t.Fatalf("%+v, want %s", a, want)
			}
			answer(again, a, "")
		}
		synctest.Wait()
		for id, attempts := range map[string]int{"running": 1, "finished": 1, "lost": 2} {
			r, err := d2.Task(context.Background(), id)
			if err != nil || r.State != task.Succeeded || len(r.Attempts) != attempts {
				t.Errorf("%s: %+v, %v; want success and %d attempts", id, r, err, attempts)
			}
		}
	})
}

// A balancer that stops leaves running durable tasks in the state RUNNING.
func TestRestart_RunningTask_IsClaimedByWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore()
		d := openOn(t, s)
		mustEnqueue(t, d, durableTask("queued-later", "x"))
		ses := attach(t, d, "w", 1, "f")
		a := assigned(t, ses)
		d.Close()
		if got := stateIn(s, a.TaskID); got != task.Running {
			t.Fatalf("stored as %v, want RUNNING", got)
		}
		d2 := restart(t, s)
		defer d2.Close()
		other := attach(t, d2, "other", 1, "f")
		wantNoFrame(t, other)
		back, err := d2.attach(Registration{WorkerID: "w", Slots: 1, Functions: []string{"f"}, Running: []Claim{{TaskID: a.TaskID, Attempt: 1, Token: a.Token}}})
		if err != nil {
			t.Fatal(err)
		}
		answer(back, a, "once")
		r, err := d2.WaitTask(context.Background(), a.TaskID)
		if err != nil || string(r.Outcome.Result) != "once" || len(r.Attempts) != 1 || r.LostAttempts != 0 {
			t.Fatalf("%+v, %v", r, err)
		}
	})
}

func TestDurableTask_AdminCalls_TakeEffect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := context.Background()
		s := newStore()
		d := openOn(t, s)
		defer d.Close()
		if _, err := d.WaitTask(ctx, "t"); !errors.Is(err, ErrTaskNotFound) {
			t.Fatal(err)
		}
		mustEnqueue(t, d, durableTask("t", "x"))
		short, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		if r, err := d.WaitTask(short, "t"); err != nil || r.State != task.Queued {
			t.Fatalf("%+v, %v", r, err)
		}
		if was, err := d.PauseFunction(ctx, "f", true); was || err != nil {
			t.Fatal(was, err)
		}
		storetest.WantSettings(t, s, *storetest.Pause("f").Setting)
		ses := attach(t, d, "w", 1, "f")
		wantNoFrame(t, ses)
		if x, err := d.ExplainTask(ctx, "t"); err != nil || !x.Paused || x.Workers != 1 || x.FreeSlots != 1 {
			t.Fatalf("%+v, %v", x, err)
		}
		if was, err := d.PauseFunction(ctx, "f", false); !was || err != nil {
			t.Fatal(was, err)
		}
		storetest.WantSettings(t, s, *resumeOf("f", time.Now()).Setting)
		a := assigned(t, ses)
		if _, err := d.RetryTask(ctx, "t", RetryOptions{}); !errors.Is(err, ErrNotFinished) {
			t.Fatal(err)
		}
		if r, err := d.CancelTask(ctx, "t"); err != nil || r.State != task.Cancelled {
			t.Fatalf("%+v, %v", r, err)
		}
		if f := next(t, ses); len(f.Cancel) != 1 || f.Cancel[0].Token != a.Token {
			t.Fatalf("%+v, want the assignment cancelled", f)
		}
		ses.Results([]Result{{TaskID: "t", Attempt: 1, Token: a.Token, Failure: &task.Failure{Reason: task.ReasonCancelled}}})
		if r, err := d.RetryTask(ctx, "t", RetryOptions{}); err != nil || r.State.Terminal() {
			t.Fatalf("%+v, %v", r, err)
		}
		a = assigned(t, ses)
		if a.Attempt != 2 || string(a.Payload) != "x" {
			t.Fatalf("%+v, want the second attempt with its payload", a)
		}
		answer(ses, a, "y")
		if r, err := d.WaitTask(ctx, "t"); err != nil || r.State != task.Succeeded || len(r.Attempts) != 2 {
			t.Fatalf("%+v, %v", r, err)
		}
		time.Sleep(time.Hour + 2*time.Second)
		if _, err := d.Task(ctx, "t"); !errors.Is(err, ErrTaskNotFound) || stateIn(s, "t") != task.None {
			t.Fatalf("after its retention: %v, stored as %v", err, stateIn(s, "t"))
		}
	})
}

// A task with the same ID and content is the same task, even if only the store has it.
func TestEnqueue_SameTaskAgain_ReportsExisting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := openOn(t, newStore())
		defer d.Close()
		own := func(payload string) task.Task {
			tk := durableTask("own", payload)
			tk.OwnID, tk.Fingerprint = true, tk.Content()
			return tk
		}
		mustEnqueue(t, d, own("x"))
		ses := attach(t, d, "w", 1, "f")
		for range 3 { // while it waits or runs, while it is kept in memory, and only in the store
			if e := enqueue(d, own("x")); e.Err != nil || !e.Existed {
				t.Fatalf("%+v", e)
			}
			if e := enqueue(d, own("other")); !errors.Is(e.Err, ErrIDConflict) {
				t.Fatalf("%+v", e)
			}
			if d.Info().Running == 1 {
				answer(ses, assigned(t, ses), "y")
			}
			time.Sleep(45 * time.Second)
			ses.Heard()
		}
		wantNoFrame(t, ses)
	})
}

// Payloads that exceed the memory limit are read when their tasks are assigned.
func TestEnqueue_LongQueue_KeepsPayloadsOnlyOnDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, err := Open(Options{Store: newStore(), Balance: balance.Options{MaxResident: 100}})
		if err != nil {
			t.Fatal(err)
		}
		defer d.Close()
		want := map[string]string{}
		for i := range 20 {
			payload := string(slices.Repeat([]byte{byte('a' + i)}, 50))
			mustEnqueue(t, d, durableTask(name(i), payload))
			want[name(i)] = payload
		}
		ses := attach(t, d, "w", 20, "f")
		synctest.Wait()
		f := next(t, ses)
		for _, a := range f.Assign {
			if string(a.Payload) != want[a.TaskID] {
				t.Fatalf("task %s has payload %q, want %q", a.TaskID, a.Payload, want[a.TaskID])
			}
		}
		if len(f.Assign) != 20 {
			t.Fatalf("%d tasks in the frame", len(f.Assign))
		}
	})
}
