package console

import (
	"testing"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/store/memory"
	"reparto/internal/store/storetest"
)

// openWithFailedChat has a run in its third life, which has failed at a signal, as has its clean-up.
func openWithFailedChat(t *testing.T) *site {
	t.Helper()
	chat := plain("chat", task.Failed, "STEP_VALUE_INVALID", nil)
	undo, earlier := plain("close", task.Failed, "STUCK", chat), plain("bygone", task.Succeeded, "", chat)
	p := &undo.Durable.Run.Parent
	p.CleanUp, p.Detached, p.Life = true, true, 2
	undo.Enqueued = chat.Enqueued.Add(2 * time.Minute)

	signal := task.Signal{Name: "<u>message", ID: "bad", Sent: chat.Finished}
	run := task.Run{
		CleanUps: 1, Life: task.Life{Number: 2, Began: chat.Enqueued.Add(time.Minute)},
		Inbox: task.InboxSum{Signals: 1, Bytes: int32(signal.Bytes())},
	}
	change := storetest.New(chat)
	change.Notes = []task.Note{task.PayloadNote([]byte("third payload")), signal.Note()}
	for i, step := range []task.Step{
		{Name: "close", Kind: task.CleanUp, Value: []byte(undo.ID)},
		{Name: "greet", Kind: task.PlainStep, Ended: chat.Finished},
		{Name: "turn", Kind: task.Receipt, Ended: chat.Finished, Value: task.ReceiveValue(0)},
	} {
		change.Notes = append(change.Notes, step.Note(i))
		run.Names, run.Bytes = i+1, run.Bytes+step.Bytes()
	}
	change.Record.HasSaves = true
	change.Record.SetRun(run)
	store := memory.New()
	storetest.Write(t, store, change, storetest.New(undo), storetest.New(earlier))
	return open(t, store, nil)
}

func TestRepair_ChatAndItsCleanUpHaveFailed_EachPageSaysWhatToDo(t *testing.T) {
	s := openWithFailedChat(t)
	for path, want := range map[string][]string{
		"":                            {"The clean-up close of task chat has failed"},
		"tasks/chat":                  {"Times begun again", "third payload", "!bygone"},
		"bulk?do=retry&function=chat": {"their clean-ups may have undone steps: 1", "!a dependency"},
		"retry?task=chat&from=turn":   {"a clean-up may have undone", "Delete the signal"},
		"retry?task=chat&from=greet": {
			"!a clean-up may have undone", "!Delete the signal", "New idempotency keys greet Rep",
		},
	} {
		_, _, page := s.get(path)
		shows(t, page, want...)
	}
	s.post("tasks/chat/retry", "from_name", "turn", "drop_signal", "1")
	r, err := s.backend.Task(t.Context(), "chat")
	if err != nil || r.State != task.Queued || r.Run().Inbox.Signals != 0 {
		t.Errorf("after the retry: %+v, %v", r, err)
	}
}

func TestRetryFrom_AFallback_KeepsTheFailureBeforeIt(t *testing.T) {
	order := plain("order", task.Failed, "BUG", nil)
	change := withSteps(order, task.Step{Name: "second", Kind: task.PlainStep, Ended: order.Finished})
	run := change.Record.Run()
	run.Journal = task.RunJournal{Records: 1, Attempt: 1}
	first := task.FailedStep{StepFailure: task.StepFailure{Name: "first"}}
	change.Notes = append(change.Notes, run.Failures.AddFailure(first))
	change.Record.SetRun(run)
	store := memory.New()
	storetest.Write(t, store, change)
	s := open(t, store, nil)
	_, _, page := s.get("retry?task=order&from=second")
	shows(t, page, "Succeeded, and run again second", "Stay failed first", "!are forgotten")
	s.post("tasks/order/retry", "from_name", "second")
	if r, err := s.backend.Task(t.Context(), "order"); err != nil || r.Run().Anchors.Names != "second" {
		t.Errorf("after the retry: %+v, %v", r, err)
	}
}
