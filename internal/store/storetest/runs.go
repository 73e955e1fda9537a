package storetest

import (
	"bytes"
	"fmt"

	"reparto/internal/core/task"
)

// Parent returns a small task that has started children.
func Parent(id string, state task.State) *task.Record {
	r := Small(id, state)
	r.HasSaves, r.Durable = true, &task.Durable{Run: &task.Run{Origin: Epoch}}
	return r
}

// Child returns a small child of a Parent.
func Child(parent, name string, state task.State) *task.Record {
	r := Small(task.ChildID(parent, Epoch, name), state)
	r.Durable = &task.Durable{Run: &task.Run{Parent: task.Parent{ID: parent, Enqueued: Epoch, Name: name, Depth: 1}}}
	return r
}

// Manual returns a small manual task, which has other tagged fields too.
func Manual(id string, state task.State) *task.Record {
	r := Small(id, state)
	r.Durable = &task.Durable{Manual: true, FailedRetention: 1, After: &task.After{IDs: []string{"x"}, Count: 1}}
	return r
}

// LargeRun stores n children of the task "z" in a state, and before them, in every order, a manual task
// and a child of "a". It returns queries, each of which selects one of these two.
func LargeRun(t T, s Store, n int, state task.State) (queries []task.Query) {
	t.Helper()
	changes := []task.Change{New(Manual("a", state)), New(Child("a", "only", state))}
	for i := range n {
		changes = append(changes, New(Child("z", fmt.Sprint(i), state)))
	}
	Write(t, s, changes...)
	for order := task.ByID; order <= task.ByFinished; order++ {
		for _, q := range []task.Query{{Parent: "a"}, {Parent: "a", State: state}, {Manual: true}, {Manual: true, State: state, Waiting: state == task.Scheduled}} {
			if q.Order, q.Limit = order, 10; q.States().Has(state) {
				queries = append(queries, q)
			}
		}
	}
	return queries
}

// listBesideRun: one call finds a task behind more children than a store reads for a page.
func listBesideRun(t T, b Backend) {
	if b.Reopen == nil { // a store in memory has no indexes
		return
	}
	queries := LargeRun(t, b, 10_100, task.Scheduled)
	for _, q := range append(queries, task.Query{NoParent: true, Limit: 10}, task.Query{NoParent: true, Order: task.ByEnqueued, Limit: 10}) {
		if page, next, err := b.List(t.Context(), q); err != nil || len(page) != 1 || next != "" {
			t.Errorf("%+v: %d tasks, next %q, error %v", q, len(page), next, err)
		}
	}
}

func previews(t T, b Backend) {
	want := map[string][]byte{"none": nil}
	ids := []string{"none"}
	for i, size := range []int{0, 5, task.PreviewBytes + 1, 10_000, 200_000} {
		r := Small(fmt.Sprint(i), task.State(1+i))
		r.Payload, r.Metadata = bytes.Repeat([]byte("abcdefg"), size)[:size], map[string]string{"k": string(make([]byte, min(size, task.MaxMetadataBytes-1)))}
		Write(t, b, New(r))
		want[r.ID], ids = r.Payload[:min(size, task.PreviewBytes)], append(ids, r.ID)
	}
	got, err := b.Previews(t.Context(), ids)
	for _, id := range ids {
		if err != nil || !bytes.Equal(got[id], want[id]) {
			t.Errorf("task %s has the preview %q, want %q; error %v", id, got[id], want[id], err)
		}
	}
}

// journalAlone: a task whose only notes are those of its run's journal keeps them like any others.
func journalAlone(t T, b Backend) {
	first, second := task.JournalNote(0), task.JournalNote(1)
	change := func(state, was task.State, pairs ...string) task.Change {
		r := Small("a", state)
		r.Durable = &task.Durable{Run: &task.Run{Origin: Epoch, Journal: task.RunJournal{Attempt: 1}}}
		return WithNotes(Later(r, was), pairs...)
	}
	Write(t, b, New(Small("a", task.Running)))
	Write(t, b, change(task.Running, task.Running, first, "one", second, "two"))
	Write(t, b, change(task.Failed, task.Running, first, "", second, "", first, "kept"))
	WantNotes(t, b, "a", first, "kept")
	Write(t, b, change(task.Running, task.Failed))
	WantNotes(t, b, "a", first, "kept")
	Write(t, b, change(task.Succeeded, task.Running))
	Write(t, b, task.Change{Forget: "a", Was: task.Succeeded})
	WantNotes(t, b, "a")
}
