package dispatch

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/task"
)

func attachPeer(t testing.TB, d *Dispatcher, free int, claims ...Claim) *session {
	t.Helper()
	ses, err := d.attach(Registration{WorkerID: "b.1", Node: "b", Slots: free, Functions: []string{"f", "sum"}, Running: claims})
	if err != nil {
		t.Fatal(err)
	}
	return ses
}

func offersChanged(d *Dispatcher) bool {
	select {
	case <-d.OffersChanged():
		return true
	default:
		return false
	}
}

// TestHandover_NoFreeWorker_TaskRunsAtPeer passes a task from one dispatcher to another
// and back, as the link does.
func TestHandover_NoFreeWorker_TaskRunsAtPeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		owner, peer := open(t, Options{}), open(t, Options{})
		attach(t, owner, "busy", 1, "sum")
		worker := attach(t, peer, "w", 1, "sum")
		offers := peer.Offers()
		if len(offers) != 1 || offers[0].Free != 1 || !offersChanged(peer) {
			t.Fatalf("offers are %+v, want one free slot, and a notice", offers)
		}
		ses := attachPeer(t, owner, offers[0].Free)
		c := newClient()
		submit(t, owner, c, 1, newTask("sum", "here"))
		submit(t, owner, c, 2, newTask("sum", "there"))
		wantNoFrame(t, ses)

		a := assigned(t, ses)
		foreign := []ForeignSubmission{{Submission: Submission{Number: 7, Task: task.Task{
			ID: a.TaskID, Foreign: int32(a.Attempt), Function: a.Function, Payload: a.Payload, Deadline: a.Deadline, MaxAttempts: 1,
		}}}}
		link := newClient()
		peer.SubmitForeign(link, foreign)
		if foreign[0].Err != nil || !offersChanged(peer) || peer.Offers()[0].Free != 0 {
			t.Fatalf("%v; offers are %+v, want none free, and a notice", foreign[0].Err, peer.Offers())
		}
		again := slices.Clone(foreign)
		peer.SubmitForeign(link, again)
		if !errors.Is(again[0].Err, ErrNoFreeSlot) {
			t.Fatalf("%v without a free slot, want %v", again[0].Err, ErrNoFreeSlot)
		}
		there := assigned(t, worker)
		if there.TaskID != a.TaskID || string(there.Payload) != "there" {
			t.Fatalf("the worker got %+v, want %+v", there, a)
		}
		answer(worker, there, "done")

		o := link.outcome(t, 7)
		ses.Results([]Result{{TaskID: a.TaskID, Attempt: a.Attempt, Token: a.Token, Output: o.Result, WorkerID: o.WorkerID}})
		got := c.outcome(t, 2)
		if wantSucceeded(t, got, "done"); got.WorkerID != "w" || got.Attempt != 1 {
			t.Fatalf("%+v, want attempt 1 of worker w", got)
		}
		if all := peer.Measures().Functions[0].Totals; all.Submitted != 0 || all.Succeeded != 0 || all.Foreign != 1 {
			t.Fatalf("the peer counts %+v, want one foreign task only", all)
		}
	})
}

// TestPeer_SilentAndNotReading_KeepsItsTasks: the link judges its peer, and it gives the
// tasks back when it detaches the session.
func TestPeer_SilentAndNotReading_KeepsItsTasks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := openOn(t, newStore())
		defer d.Close()
		ses := attachPeer(t, d, 1)
		mustEnqueue(t, d, durableTask("t", "x"))
		synctest.Wait()
		a := assigned(t, ses) // and never calls Next again
		time.Sleep(50 * time.Second)
		x, err := d.ExplainTask(context.Background(), "t")
		if err != nil || x.Node != "b" || x.WorkerID != "" || x.Record.State != task.Running || x.Running != 50*time.Second {
			t.Fatalf("%+v, %v: want it to run at b for 50 s", x, err)
		}
		ses.Progress(a.Token, Progress{WorkerID: "w7"})
		if x, _ = d.ExplainTask(context.Background(), "t"); x.WorkerID != "w7" {
			t.Fatalf("%+v, want worker w7", x)
		}

		ses.Detach(ErrGone)
		r, err := d.Task(context.Background(), "t")
		if err != nil || r.State != task.Queued || r.LostAttempts+r.FailedAttempts+r.CountedLost != 0 || r.Attempts[0].Failure.Reason != task.ReasonPeerLost {
			t.Fatalf("%+v, %v: want it to wait, and nothing counted", r, err)
		}

		back := attachPeer(t, d, 0, Claim{TaskID: "t", Attempt: a.Attempt, Token: a.Token, Finished: true})
		answer(back, a, "late")
		if r, err = d.WaitTask(context.Background(), "t"); err != nil || string(r.Outcome.Result) != "late" || len(r.Attempts) != 1 {
			t.Fatalf("%+v, %v: want the result of attempt 1", r, err)
		}
	})
}

func TestReturn_NoFreeSlotAtPeer_TaskGoesToWorkerAsFirstAttempt(t *testing.T) {
	d := open(t, Options{})
	ses, c := attachPeer(t, d, 2), newClient()
	submit(t, d, c, 1, newTask("sum", "a"))
	lost := assigned(t, ses)
	submit(t, d, c, 2, newTask("sum", "b"))
	returned := assigned(t, ses)
	ses.SetSlots(0)
	ses.Return([]uint64{returned.Token})
	ses.Lost([]Loss{{Token: lost.Token, WorkerID: "w9", Counted: true}})
	if a := assigned(t, attach(t, d, "w", 1, "sum")); string(a.Payload) != "b" || a.Attempt != 1 {
		t.Fatalf("%+v, want attempt 1 of b: a waits for its backoff", a)
	}
	if got := d.Measures().Functions[1].Totals; got.HandedOver != 2 || got.Returned != 1 || got.Lost != 1 {
		t.Fatalf("%+v, want 2 handed over, 1 returned, 1 lost", got)
	}
	checkInvariants(t, d)
}

// TestPeer_InListings_IsNoWorker: peers are no workers, neither for operators nor for a
// worker with the same ID.
func TestPeer_InListings_IsNoWorker(t *testing.T) {
	d := open(t, Options{})
	attachPeer(t, d, 3)
	if _, err := d.Attach(Registration{WorkerID: "b.1", Functions: []string{"sum"}, Slots: 1}); !errors.Is(err, ErrWorkerIDTaken) {
		t.Errorf("a worker took the place of a peer: %v", err)
	}
	if all := d.Workers("", "", 10); len(all) != 0 || d.DrainWorker("b.1") || d.Info().Sessions != 0 || len(d.Offers()) != 0 {
		t.Errorf("the peer is listed, drained, counted or offered: %+v, %+v, %+v", all, d.Info(), d.Offers())
	}
	if m := d.Measures(); m.Slots != 0 || d.Functions("", 1)[0].Workers != 0 {
		t.Errorf("the peer's slots are counted: %+v", m)
	}
}

// TestTracer_PeerClaimsInOtherSession_AttemptGoesOn: the peer claims in its first
// session what it had in another.
func TestTracer_PeerClaimsInOtherSession_AttemptGoesOn(t *testing.T) {
	d, log := openTraced(t, Options{})
	defer d.Close()
	ses, c := attachPeer(t, d, 1), newClient()
	submit(t, d, c, 1, tracedTask("t"))
	a := assigned(t, ses)
	other, err := d.attach(Registration{
		WorkerID: "b.2", Node: "b", Functions: []string{"other"}, Running: []Claim{{TaskID: a.TaskID, Attempt: a.Attempt, Token: a.Token}},
	})
	if err != nil {
		t.Fatal(err)
	}
	answer(other, a, "x")
	wantSucceeded(t, c.outcome(t, 1), "x")
	if lines := strings.Join(log.lines, "\n"); strings.Count(lines, "answered") != 1 {
		t.Fatalf("the trace has no answer:\n%s", lines)
	}
}

// The record of a durable task names the worker that ran it, and not the other balancer.
func TestHandover_DurableTask_RecordNamesWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newStore()
		d := openOn(t, store)
		defer d.Close()
		ses := attachPeer(t, d, 1)
		mustEnqueue(t, d, durableTask("t", "x"))
		a := assigned(t, ses)
		ses.Results([]Result{{TaskID: a.TaskID, Attempt: a.Attempt, Token: a.Token, Output: []byte("done"), WorkerID: "w"}})
		synctest.Wait()
		r, err := store.Store.Get(t.Context(), "t")
		if err != nil || r == nil || len(r.Attempts) != 1 || r.Attempts[0].WorkerID != "w" {
			t.Errorf("%+v, %v; want one attempt, of worker w", r, err)
		}
	})
}
