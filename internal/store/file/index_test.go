package file

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
)

// withoutIndexes returns a file system with a store of format 5.
func withoutIndexes(t *testing.T, records []*task.Record) *vfs.MemFS {
	t.Helper()
	fs := vfs.NewMem()
	s := openIn(t, Options{FS: fs})
	changes := make([]task.Change, len(records))
	for i, r := range records {
		changes[i] = storetest.New(r)
	}
	storetest.Write(t, s, changes...)
	db := s.current.Load().db
	err := errors.Join(db.DeleteRange([]byte("A"), []byte("Z"), pebble.NoSync), db.Delete([]byte(indexedKey), pebble.NoSync),
		db.Set([]byte(versionKey), []byte{5}, pebble.NoSync), db.Flush(), s.Close())
	if err != nil {
		t.Fatal(err)
	}
	return fs
}

func openIn(t testing.TB, o Options) *Store {
	t.Helper()
	s, err := Open(t.Context(), "data", o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	return s
}

func TestOpen_Format5_IsIndexedBesideWritesAndAcrossRestarts(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	all := storetest.Mixed(3*indexStep + 10)
	fs := withoutIndexes(t, all)
	s := openIn(t, Options{FS: fs, ReadOnly: true})
	if _, _, err := s.List(t.Context(), task.Query{Order: task.ByEnqueued}); !errors.Is(err, task.ErrUnindexed) {
		t.Errorf("an order by time without its index: %v", err)
	}
	if page, _, err := s.List(t.Context(), task.Query{Key: "k", Function: "g", Limit: 5}); err != nil || len(page) != 5 {
		t.Errorf("filters without an index: %d tasks, %v", len(page), err)
	}
	if err := errors.Join(s.Close(), openIn(t, Options{FS: fs}).Close()); err != nil { // which interrupts the indexer
		t.Fatal(err)
	}

	s = openIn(t, Options{FS: fs})
	for i, r := range all[:50] {
		later := storetest.Small(r.ID, task.State(1+i%7))
		later.Task, later.Enqueued = r.Task, r.Enqueued
		storetest.Write(t, s, storetest.Later(later, r.State), task.Change{Forget: all[len(all)-1].ID})
		all[i], all = later, all[:len(all)-1]
	}
	testkit.Eventually(t, "all tasks are indexed", s.current.Load().indexed.Load)
	storetest.WantOrders(t, s, all, 1000)

	var forget []task.Change
	for _, r := range all {
		forget = append(forget, task.Change{Forget: r.ID})
	}
	storetest.Write(t, s, forget...)
	if left := keysOf(t, s); len(left) > 0 {
		t.Errorf("%d keys are left, such as %q", len(left), left[0])
	}
}
