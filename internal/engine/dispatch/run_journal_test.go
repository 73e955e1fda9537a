package dispatch

import (
	"bytes"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"reparto/gen/reason"
	"reparto/internal/core/task"
)

func recordSave(record string) Save { return Save{Record: []byte(record)} }

// endWith ends the attempt with a failure and a change of the run journal.
func (w *stepper) endWith(f task.Failure, journal task.JournalChange, waits ...task.Suspend) {
	w.ses.Results([]Result{{TaskID: w.TaskID, Token: w.Token, Failure: &f, Suspend: waits, Journal: journal}})
}

// wantJournal takes the next assignment, and compares its records.
func (w *stepper) wantJournal(want string) {
	w.t.Helper()
	w.take()
	if got := string(bytes.Join(w.Journal, []byte(" "))); got != want {
		w.t.Fatalf("the journal is %.100q, want %.100q", got, want)
	}
}

var givenBack = task.Failure{Reason: task.ReasonCancelled, Retry: true}

func TestJournal_Records_ComeBackOnceAndInOrder(t *testing.T) {
	withRun(t, Options{}, func(t *testing.T, w *stepper) {
		w.save(recordSave("one"))
		w.save(recordSave("two"))
		w.restart(Claim{TaskID: "p", Attempt: 1, Token: w.Token})
		w.number = 1 // a repeat
		w.save(recordSave("two"))
		withChild := childSave("c", "c")
		withChild.Record = []byte("three")
		w.save(withChild)
		w.endWith(givenBack, task.JournalChange{Record: []byte("four")}, task.Suspend{SleepName: "nap", Sleep: time.Second})
		w.restart()
		w.wantJournal("one two three four")
		w.save(recordSave("five")) // with the number 1 again
		w.endWith(givenBack, task.JournalChange{})
		w.wantJournal("one two three four five")
	})
}

func TestJournal_ResultReplacesIt_InTheWriteOfTheOutcome(t *testing.T) {
	for _, remains := range []string{"", "kept"} {
		withRun(t, Options{}, func(t *testing.T, w *stepper) {
			w.save(manySteps(1))
			w.save(recordSave("one"))
			w.save(recordSave("two"))
			w.restart(Claim{TaskID: "p", Attempt: 1, Token: w.Token}) // the notes are not read before the result
			synctest.Wait()
			before := w.store.Writes()
			w.endWith(task.Failure{Reason: "X"}, task.JournalChange{Replace: true, Record: []byte(remains)})
			w.wantState("p", task.Failed, "X")
			if n := w.store.Writes() - before; n != 1 {
				t.Errorf("%d writes, want 1", n)
			}
			notes, err := w.store.Notes(t.Context(), task.NoteQuery{TaskIDs: []string{"p"}, From: task.JournalNote(1), Before: "k"})
			if err != nil || len(notes["p"]) > 0 {
				t.Errorf("the store still has %v, %v", notes, err)
			}
			retryNode(t, w.d, "p")
			w.wantJournal(remains)
		})
	}
}

func TestJournal_Record_IsNoProgress(t *testing.T) {
	withRun(t, Options{}, func(t *testing.T, w *stepper) {
		w.save(recordSave("one"))
		fail(w.ses, w.Assignment, task.Failure{Reason: "X", Retry: true})
		w.wantJournal("one")
		w.save(recordSave("two"))
		fail(w.ses, w.Assignment, task.Failure{Reason: "X", Retry: true})
		if r := w.wantState("p", task.Failed, "X"); r.HasSaves || r.Run().Names+r.Run().FirstSave != 0 {
			t.Errorf("the task has saves: %+v", r.Run())
		}
		retryNode(t, w.d, "p")
		w.wantJournal("one two")

		w.limit("f", task.FunctionLimits{OnLimit: task.KeepLatest})
		w.endWith(task.Failure{Reason: "X", Retry: true, RetryAfter: time.Minute}, task.JournalChange{})
		newer := ownedBy("ann", ofFunction("f", dependent("newer")))
		newer.Key = "k"
		enqueueGraph(t, w.d, newer)
		w.wantState("p", task.Cancelled, task.CancelSuperseded)
	})
}

func TestJournal_AttemptIsNoLongerCurrent_ChangesNothing(t *testing.T) {
	withRun(t, Options{}, func(t *testing.T, w *stepper) {
		first := w.Assignment
		w.connect()
		w.take()
		w.save(recordSave("second"))
		w.endWith(task.Failure{Reason: task.ReasonCancelled, Retry: true, RetryAfter: time.Second}, task.JournalChange{})
		w.connect(Claim{TaskID: "p", Attempt: 1, Token: first.Token})
		w.Assignment = first
		w.wantRefused(recordSave("first"), reason.StaleAssignment)
		w.endWith(givenBack, task.JournalChange{Replace: true})
		w.wantJournal("second")
	})
}

func TestJournal_Full_RefusesRecordsButNoStepAndCanBeReplaced(t *testing.T) {
	const maxPayload = 1000
	withRun(t, Options{MaxPayload: maxPayload}, func(t *testing.T, w *stepper) {
		large := string(make([]byte, task.MaxJournalBytes-task.JournalBytes(nil)))
		w.wantRefused(recordSave(large+"x"), reason.JournalFull)
		w.save(recordSave(large))
		w.wantRefused(recordSave("x"), reason.JournalFull)
		w.save(stepSave(task.PlainStep, "a", string(make([]byte, maxPayload/2))))
		w.endWith(givenBack, task.JournalChange{Record: []byte("dropped")})
		w.wantJournal(large)
		w.endWith(givenBack, task.JournalChange{Replace: true, Record: []byte("small")})
		w.wantJournal("small")
		w.save(recordSave("more"))
	})
}

func TestJournal_Bytes_CountForTheOwnerAlsoAfterARestart(t *testing.T) {
	withRun(t, Options{}, func(t *testing.T, w *stepper) {
		record := recordSave(string(make([]byte, 6000)))
		w.save(record)
		for range 2 {
			w.d.LimitOwners(OwnerLimits{Bytes: 10_000}, nil)
			_, err := w.try(record)
			if _, full := errors.AsType[*QueueFullError](err); !full {
				t.Errorf("got %v, want the owner's quota", err)
			}
			w.restart(Claim{TaskID: "p", Attempt: 1, Token: w.Token})
		}
	})
}
