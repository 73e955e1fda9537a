package storetest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"reparto/internal/core/task"
)

// shared is a store that several balancers share; see cluster.Journals.
type shared interface {
	Store
	Beat(ctx context.Context) ([]task.JournalInfo, error)
	Adopt(ctx context.Context, seen task.JournalInfo) (bool, error)
}

// adoptAll makes s adopt the journals of all other balancers, and returns their IDs.
func adoptAll(t T, s shared) (ids []uint32) {
	t.Helper()
	all, err := s.Beat(t.Context())
	if err != nil {
		t.Fatalf("beat: %v", err)
	}
	for _, j := range all {
		if j.Mine {
			continue
		}
		if adopted, err := s.Adopt(t.Context(), j); err != nil || !adopted {
			t.Fatalf("adopt the journal %d: %v, error %v", j.ID, adopted, err)
		}
		ids = append(ids, j.ID)
	}
	return ids
}

// takenElsewhere: a new task does not replace one of another balancer, whatever its state.
func takenElsewhere(t T, b Backend) {
	other, err := b.Share()
	if err != nil {
		return
	}
	want := map[string]*task.Record{"live": Full("live", task.Running), "done": Full("done", task.Failed)}
	Write(t, other, New(want["live"]), New(want["done"]))
	for id := range want {
		for _, state := range []task.State{task.Queued, task.Succeeded} {
			if v := verdictsOf(t, b, New(Small(id, state)), New(Full("beside-"+id+state.String(), state))); v[0].Code != task.Conflict || v[1].Code != task.Stored {
				t.Errorf("a new task of the id %s: the verdicts are %+v", id, v)
			}
		}
	}
	// The other task may finish at the same moment.
	const rounds = 50
	for n := range rounds {
		id := fmt.Sprint("ends-", n)
		want[id] = Full(id, task.Succeeded)
		Write(t, other, New(Full(id, task.Running)))
		var wg sync.WaitGroup
		wg.Go(func() {
			if _, err := other.Write(t.Context(), []task.Change{Later(want[id], task.Running)}); err != nil {
				t.Errorf("finish %s: %v", id, err)
			}
		})
		if v := verdictsOf(t, b, New(Small(id, task.Queued))); v[0].Code != task.Conflict {
			t.Errorf("a new task of the id %s, which was finishing: the verdict is %+v", id, v)
		}
		wg.Wait()
	}
	check(t, b, want)
}

// revivedElsewhere: a late retry does not undo what another balancer has done to the task since.
func revivedElsewhere(t T, b Backend) {
	other, err := b.Share()
	if err != nil {
		return
	}
	ids := []string{"runs", "succeeded", "deleted"}
	for _, id := range ids {
		Write(t, b, New(Full(id, task.Failed)))
		Write(t, other, Later(Full(id, task.Running), task.Failed))
	}
	Write(t, other, Later(Full("succeeded", task.Succeeded), task.Running), task.Change{Forget: "deleted"})
	for _, id := range ids {
		if v := verdictsOf(t, b, Later(Full(id, task.Queued), task.Failed)); v[0].Code != task.Conflict {
			t.Errorf("%s: the verdict is %+v", id, v)
		}
	}
	check(t, b, map[string]*task.Record{"runs": Full("runs", task.Running), "succeeded": Full("succeeded", task.Succeeded)})
}

// endedAgain: an outcome that is written again, since its answer was lost, does not undo a retry.
func endedAgain(t T, b Backend) {
	other, err := b.Share()
	if err != nil {
		return
	}
	ids := []string{"runs", "succeeded"}
	for _, id := range ids {
		Write(t, b, New(Full(id, task.Queued)))
		Write(t, b, Later(Full(id, task.Failed), task.Queued))
		Write(t, other, Later(Full(id, task.Running), task.Failed))
	}
	Write(t, other, Later(Full("succeeded", task.Succeeded), task.Running))
	for _, id := range ids {
		if v := verdictsOf(t, b, Later(Full(id, task.Failed), task.Queued)); v[0].Code != task.Conflict {
			t.Errorf("%s: the verdict is %+v", id, v)
		}
	}
	check(t, b, map[string]*task.Record{"runs": Full("runs", task.Running), "succeeded": Full("succeeded", task.Succeeded)})
}

// adoption: after another balancer has adopted its journal, a balancer writes nothing more.
// The adopter loads that journal alone or with its own, and continues the tasks.
func adoption(t T, b Backend) {
	other, err := b.Share()
	if err != nil {
		return
	}
	adopter, ok := other.(shared)
	if !ok {
		t.Fatalf("the store has no journals")
	}
	const tasks = 5
	var adopted, all []string
	for n := range tasks {
		theirs, own := fmt.Sprint("theirs-", n), fmt.Sprint("own-", n)
		adopted, all = append(adopted, theirs), append(all, theirs, own)
		Write(t, b, New(Full(theirs, task.Queued)))
		Write(t, other, New(Full(own, task.Queued)))
	}
	Write(t, b, New(Full("done", task.Failed)))
	journals := adoptAll(t, adopter)
	if len(journals) != 1 {
		t.Fatalf("the journals %d were adopted, want one", journals)
	}
	for _, changes := range [][]task.Change{
		nil, {New(Full("late", task.Queued))}, {Later(Full("theirs-0", task.Succeeded), task.Queued)},
		{Later(Full("done", task.Queued), task.Failed)}, {{Forget: "theirs-0"}}, {{Forget: "done"}}, {Pause("f")},
	} {
		if _, err := b.Write(t.Context(), changes); !errors.Is(err, task.ErrFenced) {
			t.Errorf("the former holder wrote %d changes, error %v", len(changes), err)
		}
	}
	Want(t, other, "late", nil)
	Want(t, other, "theirs-0", Full("theirs-0", task.Queued))
	Want(t, other, "done", Full("done", task.Failed))
	WantSettings(t, other)

	slices.Sort(all)
	for limit := 1; limit <= len(all)+1; limit++ {
		if got := slices.Sorted(maps.Keys(loadPages(t, other, task.Page{Limit: limit, Journal: journals[0]}))); !slices.Equal(got, adopted) {
			t.Errorf("the adopted journal in pages of %d has %q, want %q", limit, got, adopted)
		}
		if got := slices.Sorted(maps.Keys(loadPages(t, other, task.Page{Limit: limit}))); !slices.Equal(got, all) {
			t.Errorf("all journals in pages of %d have %q, want %q", limit, got, all)
		}
	}
	r, err := other.Get(t.Context(), "theirs-0")
	if err != nil || r == nil || r.Journal.ID != journals[0] {
		t.Fatalf("got %s, error %v", show(r), err)
	}
	done := Full("theirs-0", task.Succeeded)
	done.Journal = r.Journal
	Write(t, other, Later(done, task.Queued))
	Want(t, other, "theirs-0", Full("theirs-0", task.Succeeded))
}
