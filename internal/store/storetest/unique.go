package storetest

import (
	"slices"

	"reparto/internal/core/task"
)

// Unique returns a task with a unique value. A running one has an attempt.
func Unique(id, value string, state task.State) *task.Record {
	r := Small(id, state)
	r.Durable = &task.Durable{Unique: value}
	if state == task.Running {
		r.Attempts = []task.Attempt{{Number: 1, Started: Epoch}}
	}
	return r
}

// WantOriginal checks which task holds the value of Unique; id is empty for none.
func WantOriginal(t T, s Store, value, id string) {
	t.Helper()
	hash := Unique("", value, task.Queued).UniqueHash()
	originals, err := s.Originals(t.Context(), []string{hash})
	if err != nil || originals[hash].ID != id {
		t.Errorf("the value %q is held by %+v, %v; want %q", value, originals[hash], err, id)
	}
}

// wantConflicts writes changes, of which exactly those with these indexes must conflict.
func wantConflicts(t T, s Store, want []int, changes ...task.Change) {
	t.Helper()
	verdicts, err := s.Write(t.Context(), changes)
	var got []int
	for i, v := range verdicts {
		if v.Code == task.Conflict {
			got = append(got, i)
		}
	}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v; want conflicts at %v", verdicts, err, want)
	}
}

func hashHasOneOriginal(t T, b Backend) {
	second, owner, key := Unique("a", "v", task.Queued), Unique("o", "v", task.Queued), Unique("k", "v", task.Queued)
	second.Seq, owner.Owner, key.Key = 9, "ann", "k"
	wantConflicts(t, b, []int{1}, New(Unique("b", "v", task.Queued)), New(second), New(owner), New(key),
		New(Small("plain", task.Queued)), New(Unique("expired", "v", task.Expired)))
	Write(t, b, Later(Unique("b", "v", task.Running), task.Queued))
	if b.Reopen != nil {
		b.Store = b.Reopen()
	}
	WantOriginal(t, b, "v", "b")
	wantConflicts(t, b, []int{0}, New(second))
	Want(t, b, "a", nil)
}

func hashIsFreed(t T, b Backend) {
	untilStart := func(id string, state task.State) *task.Record {
		r := Unique(id, "v", state)
		r.Durable.UniqueUntilStart = true
		return r
	}
	Write(t, b, New(Unique("ends", "v", task.Queued)))
	Write(t, b, Later(Unique("ends", "v", task.Failed), task.Queued))
	Write(t, b, New(Unique("deleted", "v", task.Queued)))
	Write(t, b, task.Change{Forget: "deleted", Unfinished: true}, New(untilStart("starts", task.Queued)))
	WantOriginal(t, b, "v", "starts")
	Write(t, b, Later(untilStart("starts", task.Running), task.Queued))
	Write(t, b, Later(untilStart("starts", task.Queued), task.Running))
	Write(t, b, Later(Unique("ends", "v", task.Queued), task.Failed))
	WantOriginal(t, b, "v", "")
	Write(t, b, New(Unique("next", "v", task.Queued)))
	Write(t, b, Later(untilStart("starts", task.Succeeded), task.Queued), task.Change{Forget: "ends"})
	WantOriginal(t, b, "v", "next")
}

// UniqueTick returns the change that stores a unique task, and changes a schedule from one body to another.
func UniqueTick(r *task.Record, schedule, from, to string) task.Change {
	swap := &task.Swap{Kind: task.Schedule, Name: schedule, From: []byte(from), To: []byte(to)}
	return task.Change{Record: r, New: r != nil, Swap: swap}
}

func hashOfTick(t T, b Backend) {
	Write(t, b, UniqueTick(nil, "s", "", "1"))
	Write(t, b, New(Unique("other", "w", task.Queued)), UniqueTick(Unique("first", "v", task.Queued), "s", "1", "2"))
	wantConflicts(t, b, []int{0}, UniqueTick(Unique("second", "v", task.Queued), "s", "2", "3"))
	Write(t, b, UniqueTick(nil, "s", "2", "4")) // the conflict has left the schedule as it was
	WantOriginal(t, b, "v", "first")
}
