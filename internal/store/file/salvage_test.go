package file

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"reparto/internal/core/task"
	"reparto/internal/store/segment"
	"reparto/internal/store/storetest"
)

// spoil changes the value of a key.
func spoil(t *testing.T, s *Store, key []byte, damage func([]byte) []byte) {
	t.Helper()
	in := s.current.Load()
	there, err := in.value(key, func(v []byte) error { return in.db.Set(key, damage(slices.Clone(v)), pebble.NoSync) })
	if !there || err != nil {
		t.Fatalf("key %q: %t, %v", key, there, err)
	}
}

func garbage([]byte) []byte { return []byte("garbage") }

// restOf returns what Get has of a damaged task.
func restOf(t *testing.T, s *Store, id string) *task.Record {
	t.Helper()
	_, err := s.Get(t.Context(), id)
	damaged, is := errors.AsType[*task.DamagedError](err)
	if !is || damaged.Rest.ID != id || damaged.Rest.Damage == nil {
		t.Fatalf("Get of %s: %v", id, err)
	}
	return damaged.Rest
}

// marked returns the sorted IDs of tasks, each with a "!" if it is damaged.
func marked(page []task.Record) string {
	var ids []string
	for _, r := range page {
		if r.Damage != nil {
			r.ID += "!"
		}
		ids = append(ids, r.ID)
	}
	slices.Sort(ids)
	return strings.Join(ids, " ")
}

func wantListed(t *testing.T, s *Store, want string) {
	t.Helper()
	for _, order := range []task.ListOrder{task.ByID, task.ByEnqueued} {
		if page, _, err := s.List(t.Context(), task.Query{Limit: 10, Order: order}); err != nil || marked(page) != want {
			t.Errorf("List in the order %v: %q, %v; want %q", order, marked(page), err, want)
		}
	}
}

func TestRead_DamagedRecords_AreReturnedWithTheOthersAndCanBeDeleted(t *testing.T) {
	for _, damage := range []func([]byte) []byte{garbage, halved, emptied} {
		s := open(t, "data", vfs.NewMem())
		storetest.Write(t, s, storetest.New(queued("good")), storetest.New(queued("open")),
			storetest.New(storetest.Full("done", task.Succeeded)))
		spoil(t, s, appendKey(nil, unfinishedPrefix, "open"), damage)
		spoil(t, s, appendFinishedKey(nil, task.Succeeded, "done"), damage)

		if page, _, err := s.Load(t.Context(), task.Page{Limit: 10}); err != nil || marked(page) != "good open!" {
			t.Errorf("Load: %q, %v", marked(page), err)
		}
		if page, err := s.GetMany(t.Context(), []string{"good", "open", "done"}); err != nil || marked(page) != "done! good open!" {
			t.Errorf("GetMany: %q, %v", marked(page), err)
		}
		wantListed(t, s, "done! good open!")
		if open, done := restOf(t, s, "open"), restOf(t, s, "done"); open.State != task.Queued || done.State != task.Failed {
			t.Errorf("the tasks count as %v and %v", open.State, done.State)
		}

		storetest.Write(t, s, task.Change{Forget: "open"}, task.Change{Forget: "done"})
		wantListed(t, s, "good")
		never := time.Now().AddDate(100, 0, 0)
		if page, _, err := s.Forgettable(t.Context(), never, task.Page{Limit: 10}); err != nil || len(page) > 0 {
			t.Errorf("the retention index still has %q, %v", marked(page), err)
		}
	}
}

func TestReadCold_DamagedTask_KeepsItsPlaceAndCanFail(t *testing.T) {
	onlyRecord := func(b []byte) []byte { b[0] = 0; return b }
	for _, damage := range []func([]byte) []byte{onlyRecord, garbage} {
		s := open(t, "data", vfs.NewMem())
		shelf := task.Shelf{Priority: task.DefaultPriority, Function: "f"}
		for i := 1; i <= 3; i++ {
			storetest.Write(t, s, storetest.Cold(fmt.Sprint("t", i), shelf, i))
		}
		spoil(t, s, appendKey(nil, coldPrefix, "t2"), damage)
		read := func() []task.ColdRecord {
			p, err := s.ReadCold(t.Context(), &task.ColdQuery{Shelves: []task.ShelfRange{{Shelf: shelf, ColdRange: task.ColdRange{Limit: 9}}}})
			if err != nil {
				t.Fatal(err)
			}
			return p.Shelves[0]
		}
		page := read()
		if len(page) != 3 || page[1].Damage == nil || page[1].Cold.Shelf != shelf || page[1].OnShelf() != (task.Place{At: 2, Seq: 2, ID: "t2"}) {
			t.Fatalf("the shelf has %+v", page)
		}
		failed := page[1].Record
		failed.State, failed.Outcome.State = task.Failed, task.Failed
		storetest.Write(t, s, task.Change{Record: &failed, Was: task.Queued, WasCold: true})
		if page := read(); len(page) != 2 {
			t.Errorf("the shelf still has %d tasks", len(page))
		}
	}
}

func TestGet_ResultIsChangedOrItsFileIsAway_OnlyTheFirstLasts(t *testing.T) {
	mem := vfs.NewMem()
	if err := sparse(t, mem).Close(); err != nil {
		t.Fatal(err)
	}
	change(t, mem, segment.Name(2), flippedEarly)
	s := segmented(t, mem)
	if r := restOf(t, s, "t-4"); r.State != task.Failed || !r.Damaged() {
		t.Errorf("the task without its result is %v", r.State)
	}
	if _, _, err := s.List(t.Context(), task.Query{Limit: 10, Metadata: map[string]string{"k": "v"}}); err != nil {
		t.Errorf("a search by metadata: %v", err)
	}
	change(t, mem, segment.Name(2), removed)
	_, err := s.Get(t.Context(), "t-4")
	if _, lasts := errors.AsType[*task.DamagedError](err); err == nil || lasts {
		t.Errorf("without its file: %v", err)
	}
}
