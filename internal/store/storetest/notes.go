package storetest

import (
	"fmt"
	"reflect"
	"slices"

	"reparto/internal/core/task"
)

// Noted returns a task that may have notes.
func Noted(id string, state task.State) *task.Record {
	r := Small(id, state)
	r.Durable = &task.Durable{After: &task.After{IDs: []string{"x"}, Count: 1, Open: 1}}
	return r
}

// WithNotes returns c with notes, given as names and bodies in turn.
func WithNotes(c task.Change, pairs ...string) task.Change {
	for pair := range slices.Chunk(pairs, 2) {
		c.Notes = append(c.Notes, task.Note{Name: pair[0], Body: []byte(pair[1])})
	}
	return c
}

// WantNotes checks all notes of a task, given as names and bodies in turn.
func WantNotes(t T, s Store, id string, pairs ...string) {
	t.Helper()
	found, err := s.Notes(t.Context(), task.NoteQuery{TaskIDs: []string{id}})
	if want := WithNotes(task.Change{}, pairs...).Notes; err != nil || !reflect.DeepEqual(found[id], want) {
		t.Errorf("notes of %s: %q, %v; want %q", id, found[id], err, want)
	}
}

// notesLife: notes stay with their task through all its states.
func notesLife(t T, b Backend) {
	Write(t, b, WithNotes(New(Noted("a", task.Scheduled)), "n2", "two", "n1", "one", "n3", "three"), WithNotes(New(Noted("a.b", task.Cancelled)), "n1", "other"))
	WantNotes(t, b, "a", "n1", "one", "n2", "two", "n3", "three")
	was := task.Scheduled
	for i, state := range []task.State{task.Queued, task.Failed, task.Cancelled, task.Scheduled, task.Expired, task.Queued, task.Succeeded} {
		body := fmt.Sprint("body ", i)
		c := WithNotes(Later(Noted("a", state), was), "n2", "replaced", "n2", body, "n3", "")
		for range 2 { // as after an error
			Write(t, b, c)
			WantNotes(t, b, "a", "n1", "one", "n2", body)
		}
		was = state
	}
	if b.Reopen != nil {
		b.Store = b.Reopen()
	}
	WantNotes(t, b, "a", "n1", "one", "n2", "body 6")
	WantNotes(t, b, "a.b", "n1", "other")
}

// notesUntouched: a change without notes leaves them, and several changes in a Write add up.
func notesUntouched(t T, b Backend) {
	Write(t, b, WithNotes(New(Noted("a", task.Scheduled)), "n1", "old", "n2", "two"), WithNotes(Later(Noted("a", task.Queued), task.Scheduled), "n1", "one"))
	was := task.Queued
	for _, state := range []task.State{task.Running, task.Failed, task.Queued, task.Succeeded} {
		Write(t, b, Later(Noted("a", state), was))
		WantNotes(t, b, "a", "n1", "one", "n2", "two")
		was = state
	}
}

// notesRanges: a query selects by tasks and names.
func notesRanges(t T, b Backend) {
	pairs := []string{"A", "1", "a", "2", "a1", "3", "b", "4"}
	Write(t, b, WithNotes(New(Noted("open", task.Queued)), pairs...), WithNotes(New(Noted("done", task.Failed)), pairs...), WithNotes(New(Noted("other", task.Queued)), pairs...))
	found, err := b.Notes(t.Context(), task.NoteQuery{TaskIDs: []string{"open", "unknown", "done"}, From: "a", Before: "b"})
	some := WithNotes(task.Change{}, pairs[2:6]...).Notes
	if want := (map[string][]task.Note{"open": some, "done": some}); err != nil || !reflect.DeepEqual(found, want) {
		t.Errorf("notes: %q, %v; want %q", found, err, want)
	}
}

// notesAlone: a change with NotesOf needs no record, and leaves no notes without a task.
func notesAlone(t T, b Backend) {
	of := func(id string, pairs ...string) task.Change { return WithNotes(task.Change{NotesOf: id}, pairs...) }
	later := func(state, was task.State) task.Change {
		r := Small("a", state)
		r.HasOutput = true
		return Later(r, was)
	}
	Write(t, b, New(Small("a", task.Running)))
	Write(t, b, of("a", "n1", "one", "n2", "old"), of("unknown", "n1", "one"), later(task.Running, task.Running))
	Write(t, b, of("a", "n1", "", "n2", "older", "n3", "gone", "n3", ""), of("a", "n2", "two"))
	WantNotes(t, b, "a", "n2", "two")
	WantNotes(t, b, "unknown")
	Write(t, b, of("a", "n4", "four"), later(task.Failed, task.Running))
	Write(t, b, of("a", "n5", "too late"))
	if b.Reopen != nil {
		b.Store = b.Reopen()
	}
	WantNotes(t, b, "a", "n2", "two", "n4", "four")
	Write(t, b, later(task.Running, task.Failed))
	Write(t, b, of("a", "n2", ""), later(task.Succeeded, task.Running))
	WantNotes(t, b, "a", "n4", "four")
	Write(t, b, task.Change{Forget: "a", Was: task.Succeeded})
	WantNotes(t, b, "a")
}

// notesPages: a query may begin at another name for each task, and limit their bytes.
func notesPages(t T, b Backend) {
	pairs := []string{"a", "111", "b", "222", "c", "333", "d", "444"}
	Write(t, b, WithNotes(New(Noted("open", task.Queued)), pairs...), WithNotes(New(Noted("done", task.Failed)), pairs...))
	notes := WithNotes(task.Change{}, pairs...).Notes
	for bytes, n := range map[int]int{1: 1, 4: 1, 5: 2, 8: 2} {
		found, err := b.Notes(t.Context(), task.NoteQuery{TaskIDs: []string{"open", "done"}, FromEach: []string{"", "b~"}, From: "b", Bytes: bytes})
		if want := (map[string][]task.Note{"open": notes[1:][:n], "done": notes[2:][:n]}); err != nil || !reflect.DeepEqual(found, want) {
			t.Errorf("%d bytes: %q, %v; want %q", bytes, found, err, want)
		}
	}
}

// notesDeleted: notes are deleted with their task, and only then.
func notesDeleted(t T, b Backend) {
	for _, c := range []struct {
		state  task.State
		forget task.Change
		stays  bool
	}{
		{task.Scheduled, task.Change{}, false},
		{task.Failed, task.Change{}, false},
		{task.Scheduled, task.Change{Unfinished: true}, false},
		{task.Failed, task.Change{Was: task.Failed}, false},
		{task.Failed, task.Change{Unfinished: true}, true},
		{task.Scheduled, task.Change{Was: task.Failed}, true},
	} {
		c.forget.Forget = "a"
		Write(t, b, WithNotes(New(Noted("a", c.state)), "n1", "one"))
		if Write(t, b, c.forget); c.stays {
			WantNotes(t, b, "a", "n1", "one")
		} else {
			WantNotes(t, b, "a")
		}
		Write(t, b, task.Change{Forget: "a"}, WithNotes(New(Noted("a", c.state)), "n2", "two"))
		WantNotes(t, b, "a", "n2", "two")
		Write(t, b, task.Change{Forget: "a"}, WithNotes(New(Noted("a", c.state)), "n3", "three"), task.Change{Forget: "a"})
		WantNotes(t, b, "a")
	}
}

// notesRefused: the notes of a change that is not stored are not stored either.
func notesRefused(t T, b Backend) {
	Write(t, b, WithNotes(New(Noted("open", task.Queued)), "n1", "one"), WithNotes(New(Noted("done", task.Failed)), "n1", "one"))
	for _, id := range []string{"open", "done"} {
		for _, state := range []task.State{task.Queued, task.Failed} {
			r := Noted(id, state)
			r.Seq++
			c := WithNotes(New(r), "n1", "of another task", "n2", "two")
			if verdicts, err := b.Write(t.Context(), []task.Change{c}); err != nil || len(verdicts) != 1 || verdicts[0].Code != task.Conflict {
				t.Errorf("%s, %v: %v, %v; want a conflict", id, state, verdicts, err)
			}
			WantNotes(t, b, id, "n1", "one")
		}
	}
	c := WithNotes(New(Small("plain", task.Queued)), "n1", "one")
	if verdicts, err := b.Write(t.Context(), []task.Change{c}); err != nil || len(verdicts) != 1 || verdicts[0].Code != task.Refused {
		t.Errorf("notes for a task that declares none: %v, %v; want a refusal", verdicts, err)
	}
}

// listWaiting: a listing selects the tasks that wait for others, and has their dependencies.
func listWaiting(t T, b Backend) {
	ready := Noted("ready", task.Scheduled)
	ready.Durable.After.Open = 0
	waiting := Noted("waiting", task.Scheduled)
	Write(t, b, New(waiting), New(ready), New(Noted("x-cancelled", task.Cancelled)), New(Small("y-delayed", task.Scheduled)))
	page, _, err := b.List(t.Context(), task.Query{Waiting: true, Limit: 10})
	if err != nil || len(page) != 1 || page[0].ID != "waiting" || !reflect.DeepEqual(page[0].After(), waiting.After()) {
		t.Errorf("list: %+v, %v; want the waiting task", page, err)
	}
}
