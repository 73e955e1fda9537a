package storetest

import (
	"time"

	"reparto/internal/core/task"
)

// withCallback returns a task that asks for a callback.
func withCallback(id string, state task.State) *task.Record {
	r := Small(id, state)
	r.Durable = &task.Durable{OnFinish: &task.Callback{
		Function: "notify", Metadata: map[string]string{"a": "1", "b": "", "c": "3"}, MaxAttempts: 3, TTL: time.Hour, TaskID: id + "@finish",
	}}
	return r
}

// ending returns the change that stores an outcome with its callback.
func ending(id string, was, state task.State, result string) task.Change {
	r := withCallback(id, state)
	r.Outcome, r.Finished = task.Outcome{State: state, Result: []byte(result)}, Epoch
	return task.Change{Record: r, New: was == task.None, Was: was, Callback: r.CallbackTask()}
}

// callbacks: each kind of change that stores an outcome stores its callback.
func callbacks(t T, b Backend) {
	waiting := withCallback("waiting", task.Queued)
	Write(t, b, New(waiting), New(withCallback("usual", task.Queued)), New(withCallback("retried", task.Failed)))
	changes := []task.Change{
		ending("usual", task.Queued, task.Succeeded, "1"), ending("retried", task.Failed, task.Cancelled, "2"), ending("new", task.None, task.Expired, "3"),
	}
	Write(t, b, changes...)
	if b.Reopen != nil {
		b.Store = b.Reopen()
	}
	Want(t, b, "waiting", waiting)
	for _, c := range changes {
		Want(t, b, c.Record.ID, c.Record)
		Want(t, b, c.Callback.ID, c.Callback)
	}
	page, _, err := b.Load(t.Context(), task.Page{Limit: 10})
	if err != nil || len(page) != 4 {
		t.Errorf("load: %d tasks, %v; want 4", len(page), err)
	}
	listed, err := b.GetMany(t.Context(), []string{"usual"})
	if err != nil || len(listed) != 1 || listed[0].OnFinish() == nil {
		t.Errorf("a listed task lacks its callback: %+v, %v", listed, err)
	}
}

// callbacksAgain: a callback replaces a task of its ID, in any state.
func callbacksAgain(t T, b Backend) {
	Write(t, b, New(withCallback("a", task.Queued)), New(Small("a@finish", task.Failed)))
	for _, result := range []string{"first", "first", "second"} {
		c := ending("a", task.Queued, task.Succeeded, result)
		c.Record.Outcome.WorkerID = result
		Write(t, b, c)
		Want(t, b, c.Callback.ID, c.Callback)
		if page, _, err := b.List(t.Context(), task.Query{Limit: 10}); err != nil || len(page) != 2 {
			t.Errorf("%d tasks, %v; want 2", len(page), err)
		}
	}
}

// callbacksRefused: if an outcome or its callback is not stored, neither is the other.
func callbacksRefused(t T, b Backend) {
	before := withCallback("a", task.Queued)
	Write(t, b, New(before))
	changes := []task.Change{ending("a", task.None, task.Cancelled, "taken ID"), ending("a", task.Queued, task.Running, "no outcome")}
	for _, bad := range b.Refused {
		c := ending("a", task.Queued, task.Succeeded, "")
		c.Callback = bad
		changes = append(changes, c)
	}
	for i, c := range changes {
		if verdicts, err := b.Write(t.Context(), []task.Change{c}); err != nil || len(verdicts) != 1 || verdicts[0].Code == task.Stored {
			t.Errorf("change %d: %v, %v; want a refusal", i, verdicts, err)
		}
		Want(t, b, "a", before)
		Want(t, b, "a@finish", nil)
	}
}
