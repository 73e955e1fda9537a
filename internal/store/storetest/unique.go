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

// WantHolder checks which task holds the value of Unique; id is empty for none.
func WantHolder(t T, s Store, value, id string) {
	t.Helper()
	claim := Unique("", value, task.Queued).Claim()
	holders, err := s.Holders(t.Context(), []string{claim})
	if err != nil || holders[claim].ID != id {
		t.Errorf("the value %q is held by %+v, %v; want %q", value, holders[claim], err, id)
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

func claimHasOneHolder(t T, b Backend) {
	second, owner, key := Unique("a", "v", task.Queued), Unique("o", "v", task.Queued), Unique("k", "v", task.Queued)
	second.Seq, owner.Owner, key.Key = 9, "ann", "k"
	wantConflicts(t, b, []int{1}, New(Unique("b", "v", task.Queued)), New(second), New(owner), New(key),
		New(Small("plain", task.Queued)), New(Unique("expired", "v", task.Expired)))
	Write(t, b, Later(Unique("b", "v", task.Running), task.Queued))
	if b.Reopen != nil {
		b.Store = b.Reopen()
	}
	WantHolder(t, b, "v", "b")
	wantConflicts(t, b, []int{0}, New(second))
	Want(t, b, "a", nil)
}

func claimIsFreed(t T, b Backend) {
	untilStart := func(id string, state task.State) *task.Record {
		r := Unique(id, "v", state)
		r.Durable.UniqueUntilStart = true
		return r
	}
	Write(t, b, New(Unique("ends", "v", task.Queued)))
	Write(t, b, Later(Unique("ends", "v", task.Failed), task.Queued))
	Write(t, b, New(Unique("deleted", "v", task.Queued)))
	Write(t, b, task.Change{Forget: "deleted", Unfinished: true}, New(untilStart("starts", task.Queued)))
	WantHolder(t, b, "v", "starts")
	Write(t, b, Later(untilStart("starts", task.Running), task.Queued))
	Write(t, b, Later(untilStart("starts", task.Queued), task.Running))
	Write(t, b, Later(Unique("ends", "v", task.Queued), task.Failed))
	WantHolder(t, b, "v", "")
	Write(t, b, New(Unique("next", "v", task.Queued)))
	Write(t, b, Later(untilStart("starts", task.Succeeded), task.Queued), task.Change{Forget: "ends"})
	WantHolder(t, b, "v", "next")
}

// UniqueTick returns the change that stores a unique task, and changes a schedule from one body to another.
func UniqueTick(r *task.Record, schedule, from, to string) task.Change {
	swap := &task.Swap{Kind: task.Schedule, Name: schedule, From: []byte(from), To: []byte(to)}
	return task.Change{Record: r, New: r != nil, Swap: swap}
}

func claimOfTick(t T, b Backend) {
	Write(t, b, UniqueTick(nil, "s", "", "1"))
	Write(t, b, New(Unique("other", "w", task.Queued)), UniqueTick(Unique("first", "v", task.Queued), "s", "1", "2"))
	wantConflicts(t, b, []int{0}, UniqueTick(Unique("second", "v", task.Queued), "s", "2", "3"))
	Write(t, b, UniqueTick(nil, "s", "2", "4")) // the conflict has left the schedule as it was
	WantHolder(t, b, "v", "first")
}
