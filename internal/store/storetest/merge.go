package storetest

import (
	"context"
	"errors"
	"slices"

	"reparto/internal/core/task"
)

// merging is a shared store whose journals can be merged; see cluster.JournalContents.
type merging interface {
	shared
	Send(ctx context.Context, messages []task.Message) error
	SampleJournals(ctx context.Context, journals []uint32, each int) (map[uint32][]task.Record, error)
	MergeJournals(ctx context.Context, m task.Merge) (moved int, _ error)
}

// heirOfJournals returns a store that has adopted a journal for each name, and these journals. Each has the warm task
// NAME and the cold tasks NAME-1 and NAME-2, of which the second wakes first. It returns nil if b can't be shared.
func heirOfJournals(t T, b Backend, names ...string) (merging, map[string]uint32) {
	t.Helper()
	journals := map[string]uint32{}
	for _, name := range names {
		other, err := b.Share()
		if _, merges := other.(merging); err != nil || !merges {
			return nil, nil
		}
		Write(t, other, New(Full(name, task.Queued)), Cold(name+"-1", DelayedShelf, 1), Cold(name+"-2", DelayedShelf, 2))
		journals[name] = journalOf(t, other, name).ID
	}
	heir, err := b.Share()
	if err != nil {
		t.Fatalf("open another store: %v", err)
	}
	adoptAll(t, heir.(shared))
	WantShelves(t, heir, map[task.Shelf]int{DelayedShelf: 2 * len(names)})
	return heir.(merging), journals
}

func journalOf(t T, s Store, id string) task.Journal {
	t.Helper()
	r, err := s.Get(t.Context(), id)
	if err != nil || r == nil {
		t.Fatalf("get %s: %v, error %v", id, r, err)
	}
	return r.Journal
}

func tasksOf(name string) []string { return []string{name, name + "-1", name + "-2"} }

// samples: a sample has the warm tasks first, and then the cold ones by their time.
func samples(t T, b Backend) {
	s, journals := heirOfJournals(t, b, "a", "b", "other")
	if s == nil {
		return
	}
	for each, want := range map[int][]string{1: {"b"}, 2: {"b", "b-2"}, 9: {"b", "b-2", "b-1"}} {
		found, err := s.SampleJournals(t.Context(), []uint32{journals["a"], journals["b"]}, each)
		var got []string
		for _, r := range found[journals["b"]] {
			got = append(got, r.ID)
			if r.Function == "" || r.State == task.None || r.Due.IsZero() {
				t.Errorf("the sample lacks fields: %+v", r)
			}
		}
		if err != nil || len(found) != 2 || !slices.Equal(got, want) {
			t.Errorf("%d of each: %d journals, and %v; want 2, and %v; error %v", each, len(found), got, want, err)
		}
	}
}

// merged: the named tasks move whole and with their counts, except from a journal with mail.
func merged(t T, b Backend) {
	s, journals := heirOfJournals(t, b, "into", "whole", "part", "mail")
	if s == nil {
		return
	}
	if err := s.Send(t.Context(), []task.Message{{Journal: journals["mail"], Kind: task.CallbackStored}}); err != nil {
		t.Fatalf("send: %v", err)
	}
	before, err := s.Beat(t.Context())
	if err != nil {
		t.Fatalf("beat: %v", err)
	}
	m := task.Merge{Into: journals["into"], From: map[uint32][]string{
		journals["whole"]: tasksOf("whole"), journals["part"]: {"part-1"}, journals["mail"]: tasksOf("mail"),
	}}
	if moved, err := s.MergeJournals(t.Context(), m); moved != 4 || err != nil {
		t.Fatalf("%d tasks have moved, want 4; error %v", moved, err)
	}

	for name, coldTasks := range map[string]int{"into": 5, "part": 1, "mail": 2} {
		next, err := b.Share()
		if err != nil {
			t.Fatalf("open another store: %v", err)
		}
		isIt := func(j task.JournalInfo) bool { return j.ID == journals[name] }
		seen := before[slices.IndexFunc(before, isIt)]
		seen.Mine = false
		stale, err := next.(shared).Adopt(t.Context(), seen)
		if wantStale := name == "mail"; stale != wantStale || err != nil {
			t.Fatalf("adopt %s as it was before the merge: %v, want %v; error %v", name, stale, wantStale, err)
		}
		now, err := next.(shared).Beat(t.Context())
		if err == nil && !stale {
			_, err = next.(shared).Adopt(t.Context(), now[slices.IndexFunc(now, isIt)])
		}
		if err != nil {
			t.Fatalf("adopt %s: %v", name, err)
		}
		WantShelves(t, next, map[task.Shelf]int{DelayedShelf: coldTasks})
		if j := journalOf(t, next, name); j.ID != journals[name] || j.Merged != (name == "into") {
			t.Errorf("the task %s is in %+v, and was in %d", name, j, journals[name])
		}
		if j := journalOf(t, next, "whole"); j.ID != journals["into"] || !j.Merged {
			t.Errorf("a moved task is in %+v, want %d", j, journals["into"])
		}
		Want(t, next, "whole", Full("whole", task.Queued))
	}
}

// mergeFenced: nothing moves once another balancer has adopted one of the journals.
func mergeFenced(t T, b Backend) {
	s, journals := heirOfJournals(t, b, "into", "from")
	if s == nil {
		return
	}
	other, err := b.Share()
	if err != nil {
		t.Fatalf("open another store: %v", err)
	}
	all, err := other.(shared).Beat(t.Context())
	if err != nil {
		t.Fatalf("beat: %v", err)
	}
	into := all[slices.IndexFunc(all, func(j task.JournalInfo) bool { return j.ID == journals["into"] })]
	if adopted, err := other.(shared).Adopt(t.Context(), into); !adopted || err != nil {
		t.Fatalf("adopt: %v, error %v", adopted, err)
	}
	m := task.Merge{Into: into.ID, From: map[uint32][]string{journals["from"]: tasksOf("from")}}
	if _, err := s.MergeJournals(t.Context(), m); !errors.Is(err, task.ErrFenced) {
		t.Errorf("the merge has returned %v", err)
	}
	if j := journalOf(t, other, "from"); j.ID != journals["from"] {
		t.Errorf("the task has moved to %d", j.ID)
	}
}
