package storetest

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"reparto/internal/core/task"
)

// coldStore has the methods of dispatch.ColdStore and dispatch.Contents.
type coldStore interface {
	Store
	Shelves(ctx context.Context) ([]task.ShelfCount, error)
	ReadCold(ctx context.Context, q *task.ColdQuery) (*task.ColdPages, error)
	Contents(ctx context.Context, ids []string, maxBytes int) ([]task.Content, error)
}

// coldOf returns the index of a store, or nil if it has none.
func coldOf(s Store) coldStore {
	if f, wraps := s.(*Faulty); wraps {
		s = f.Store
	}
	c, _ := s.(coldStore)
	return c
}

// The shelves of Cold.
var (
	QueueShelf   = task.Shelf{Function: "f", Owner: "o", Key: "k\x00é", Priority: 3}
	LineShelf    = task.Shelf{Function: "f", Owner: "o", Key: "k", Priority: task.LinePriority}
	DelayedShelf = task.Shelf{Function: "f", Owner: "o"}
)

// Cold returns the change that stores a new cold task of 100 bytes on a shelf. Its place is n, and it
// wakes at 1000 - n.
func Cold(id string, shelf task.Shelf, n int) task.Change {
	c := New(Full(id, task.Queued))
	c.Record.Seq, c.Cold = uint64(n), &task.Cold{Shelf: shelf, At: int64(n), Wake: int64(1000 - n), Bytes: 100}
	if shelf.Delayed() || shelf.OfLine() {
		c.Record.State, c.Cold.At = task.Scheduled, 0
	}
	return c
}

// Warm returns the change that gives a cold task another state.
func Warm(cold task.Change, state task.State) task.Change {
	r := Full(cold.Record.ID, state)
	r.Seq = cold.Record.Seq
	c := Later(r, cold.Record.State)
	c.WasCold = true
	return c
}

// WantShelves compares the counts of a store with the numbers of tasks from Cold.
func WantShelves(t T, s Store, want map[task.Shelf]int) {
	t.Helper()
	counts, err := coldOf(s).Shelves(t.Context())
	got := map[task.Shelf]int{}
	for _, c := range counts {
		if got[c.Shelf] = c.Tasks; c.Bytes != 100*c.Tasks {
			t.Errorf("a shelf is counted as %+v", c)
		}
	}
	if err != nil || !maps.Equal(got, want) {
		t.Fatalf("the shelves are %v, want %v; error %v", got, want, err)
	}
}

// wantCold reads cold tasks, and compares the IDs of the ranges of shelves, by wake, and by ID.
func wantCold(t T, s Store, q task.ColdQuery, want string) *task.ColdPages {
	t.Helper()
	p, err := coldOf(s).ReadCold(t.Context(), &q)
	if err != nil {
		t.Fatalf("read cold tasks: %v", err)
	}
	var got [][]string
	for _, page := range append(slices.Clone(p.Shelves), p.ByWake, p.ByID) {
		ids := []string{}
		for i := range page {
			ids = append(ids, page[i].ID)
		}
		got = append(got, ids)
	}
	if slices.Sort(got[len(got)-1]); fmt.Sprint(got) != want {
		t.Errorf("%+v finds %v, want %s", q, got, want)
	}
	return p
}

// everything selects all tasks of QueueShelf, and all by wake.
var everything = task.ColdQuery{
	Shelves: []task.ShelfRange{{Shelf: QueueShelf, ColdRange: task.ColdRange{Limit: 100}}}, ByWake: task.ColdRange{Limit: 100},
}

func wantWarm(t T, s Store, want ...string) {
	t.Helper()
	page, _, err := s.Load(t.Context(), task.Page{Limit: 100})
	var got []string
	for i := range page {
		got = append(got, page[i].ID)
	}
	if slices.Sort(got); err != nil || !slices.Equal(got, want) {
		t.Errorf("Load returns %v, want %v; error %v", got, want, err)
	}
}

func coldRanges(t T, b Backend) {
	s := b.Store
	if coldOf(s) == nil {
		return
	}
	other := task.Shelf{Function: "f", Owner: "o", Key: "k", Priority: 3}
	first := Cold("d", QueueShelf, 1)
	Write(t, s, first, Cold("c", QueueShelf, 2), New(Full("warm", task.Queued)), Cold("b", QueueShelf, 2), Cold("a", QueueShelf, 300),
		Cold("other", other, 4), Cold("later", DelayedShelf, 5), New(Full("warm2", task.Queued)))
	if b.Reopen != nil {
		s = b.Reopen()
	}
	WantShelves(t, s, map[task.Shelf]int{QueueShelf: 4, other: 1, DelayedShelf: 1})
	if counts, _ := coldOf(s).Shelves(t.Context()); !slices.Contains(counts, task.ShelfCount{Shelf: QueueShelf, Tasks: 4, Bytes: 400, LastSeq: 300}) {
		t.Errorf("the counts are %+v", counts)
	}
	wantWarm(t, s, "warm", "warm2")
	got := wantCold(t, s, everything, "[[d b c a] [a later other b c d] []]").Shelves[0][0]
	want := first.Record.Clone()
	want.Payload, want.Metadata = nil, nil
	if same(t, &got.Record, want); got.Cold != *first.Cold {
		t.Errorf("the index entry is %+v, want %+v", got.Cold, *first.Cold)
	}
	wantCold(t, s, task.ColdQuery{
		Shelves: []task.ShelfRange{
			{Shelf: QueueShelf, ColdRange: task.ColdRange{From: task.Place{At: 2, Seq: 2, ID: "c"}, Limit: 1}},
			{Shelf: other, ColdRange: task.ColdRange{From: task.Place{At: 5}, Limit: 9}},
			{Shelf: QueueShelf, ColdRange: task.ColdRange{From: task.Place{At: 2}, Limit: 2}},
		},
		ByWake: task.ColdRange{From: task.Place{At: 995, Seq: 5, ID: "later"}, Limit: 2},
		IDs:    []string{"later", "warm", "none", "a"},
	}, "[[c] [] [b c] [later other] [a later]]")
	wantCold(t, s, task.ColdQuery{ByWake: task.ColdRange{From: task.Place{At: math.MaxInt64}, Limit: 2}}, "[[] []]")
}

func coldIsSeen(t T, b Backend) {
	if coldOf(b.Store) == nil {
		return
	}
	changes := []task.Change{Cold("a", QueueShelf, 1), New(Full("b", task.Queued)), Cold("c", DelayedShelf, 2)}
	for i, c := range changes {
		c.Record.Enqueued = Epoch.Add(time.Duration(i))
	}
	Write(t, b, changes...)
	Want(t, b, "a", changes[0].Record)
	if found, err := b.GetMany(t.Context(), []string{"a", "b", "c"}); len(found) != 3 || err != nil {
		t.Errorf("GetMany returns %d tasks; error %v", len(found), err)
	}
	for _, order := range []task.ListOrder{task.ByID, task.ByEnqueued} {
		for state, want := range map[task.State]string{task.None: "cba", task.Queued: "ba", task.Scheduled: "c"} {
			page, _, err := b.List(t.Context(), task.Query{Order: order, State: state, Limit: 10})
			got := ""
			for i := range page {
				got += page[i].ID
			}
			if got != want || err != nil {
				t.Errorf("the listing of %v in order %v has %q, want %q; error %v", state, order, got, want, err)
			}
		}
	}
	for _, c := range []task.Change{New(Small("a", task.Queued)), Cold("a", QueueShelf, 7), Cold("b", QueueShelf, 8)} {
		if v := verdictsOf(t, b, c); v[0].Code != task.Conflict {
			t.Errorf("a new task with the ID %s has the verdict %+v", c.Key(), v)
		}
	}
	WantShelves(t, b.Store, map[task.Shelf]int{QueueShelf: 1, DelayedShelf: 1})
}

func coldChanges(t T, b Backend) {
	s := b.Store
	if coldOf(s) == nil {
		return
	}
	runs, ends, due := Cold("runs", QueueShelf, 1), Cold("ends", QueueShelf, 2), Cold("due", DelayedShelf, 3)
	Write(t, s, runs, ends, due, New(Full("cools", task.Running)), New(Full("retried", task.Failed)))
	move := func(id string, was task.State, n int) task.Change {
		c := Cold(id, QueueShelf, n)
		later := Later(c.Record, was)
		later.Cold, later.WasCold = c.Cold, was == task.Scheduled
		return later
	}
	changes := []task.Change{Warm(runs, task.Running), Warm(ends, task.Cancelled), move("due", task.Scheduled, 4), move("cools", task.Running, 5), move("retried", task.Failed, 6)}
	for range 2 { // a Write may be repeated
		Write(t, s, changes...)
		WantShelves(t, s, map[task.Shelf]int{QueueShelf: 3})
		wantCold(t, s, everything, "[[due cools retried] [retried cools due] []]")
		wantWarm(t, s, "runs")
		for i := range changes {
			changes[i].WasCold = changes[i].WasCold || changes[i].Cold != nil
		}
	}
	Want(t, s, "cools", Cold("cools", QueueShelf, 5).Record)
	Write(t, s, Warm(Cold("due", QueueShelf, 4), task.Expired), Warm(Cold("cools", QueueShelf, 5), task.Queued), Warm(Cold("retried", QueueShelf, 6), task.Running))
	WantShelves(t, s, nil)
	wantWarm(t, s, "cools", "retried", "runs")
}

// coldNotes: the late result of a cold task brings the end of its output.
func coldNotes(t T, b Backend) {
	if coldOf(b.Store) == nil {
		return
	}
	c := Cold("a", QueueShelf, 1)
	c.Record.HasOutput = true
	Write(t, b, c)
	done := Warm(c, task.Succeeded)
	done.Record.HasOutput = true
	Write(t, b, WithNotes(task.Change{NotesOf: "a"}, "n1", "one"), done)
	WantNotes(t, b, "a", "n1", "one")
	WantShelves(t, b.Store, nil)
}

func coldForget(t T, b Backend) {
	s := b.Store
	if coldOf(s) == nil {
		return
	}
	c := Cold("a", QueueShelf, 7)
	Write(t, s, c)
	for _, spares := range []task.Change{{Forget: "a"}, {Forget: "a", Was: task.Failed}, {Forget: "a", Unfinished: true, Seq: 8}} {
		Write(t, s, spares)
		Want(t, s, "a", c.Record)
		WantShelves(t, s, map[task.Shelf]int{QueueShelf: 1})
	}
	Write(t, s, task.Change{Forget: "a", Unfinished: true, Seq: 7})
	Want(t, s, "a", nil)
	WantShelves(t, s, nil)
	wantCold(t, s, everything, "[[] [] []]")
	Write(t, s, c)
	WantShelves(t, s, map[task.Shelf]int{QueueShelf: 1})
}

func coldWithSwap(t T, b Backend) {
	if coldOf(b.Store) == nil {
		return
	}
	Write(t, b, task.Change{Swap: &task.Swap{Kind: task.Schedule, Name: "s", To: []byte("1")}})
	for i, want := range []task.VerdictCode{task.Stored, task.Conflict} {
		c := Cold("tick", QueueShelf, 1+i)
		c.Swap = &task.Swap{Kind: task.Schedule, Name: "s", From: []byte("1"), To: []byte("2")}
		if v := verdictsOf(t, b, c); v[0].Code != want {
			t.Errorf("swap %d has the verdict %+v", i, v)
		}
		WantShelves(t, b.Store, map[task.Shelf]int{QueueShelf: 1})
		wantCold(t, b.Store, everything, "[[tick] [tick] []]")
	}
}

func coldAdopted(t T, b Backend) {
	other, err := b.Share()
	adopter, shares := b.Store.(shared)
	if err != nil || !shares || coldOf(b.Store) == nil {
		return
	}
	Write(t, b, Cold("a", QueueShelf, 1), Cold("c", QueueShelf, 3))
	Write(t, other, Cold("b", QueueShelf, 2), Cold("d", QueueShelf, 4))
	q := task.ColdQuery{Shelves: []task.ShelfRange{{Shelf: QueueShelf, ColdRange: task.ColdRange{Limit: 3}}}, ByWake: task.ColdRange{Limit: 3}, IDs: []string{"b"}}
	WantShelves(t, b.Store, map[task.Shelf]int{QueueShelf: 2})
	wantCold(t, b.Store, q, "[[a c] [c a] []]")
	journals := adoptAll(t, adopter)
	WantShelves(t, b.Store, map[task.Shelf]int{QueueShelf: 4})
	r := wantCold(t, b.Store, q, "[[a b c] [d c b] [b]]").ByID[0]
	runs := Warm(task.Change{Record: &r.Record}, task.Running)
	if runs.Record.Journal = r.Journal; !slices.Contains(journals, r.Journal.ID) {
		t.Errorf("the task is in journal %d, want one of %v", r.Journal.ID, journals)
	}
	Write(t, b, runs)
	WantShelves(t, b.Store, map[task.Shelf]int{QueueShelf: 3})
}

func contents(t T, b Backend) {
	s := coldOf(b.Store)
	if s == nil {
		return
	}
	want := Full("a", task.Queued)
	Write(t, s, New(want), Cold("b", QueueShelf, 1), New(Full("c", task.Running)))
	ids := []string{"c", "none", "b", "a"}
	found, err := s.Contents(t.Context(), ids, 1000)
	for _, c := range found {
		if string(c.Payload) != string(want.Payload) || !maps.Equal(c.Metadata, want.Metadata) {
			t.Errorf("task %s has %+v", c.ID, c)
		}
	}
	if len(found) != 3 || err != nil {
		t.Errorf("%d of 3 were read; error %v", len(found), err)
	}
	if found, err = s.Contents(t.Context(), ids, 1); len(found) != 1 || err != nil {
		t.Errorf("%d were read within 1 byte, want the one that exceeds it; error %v", len(found), err)
	}
}
