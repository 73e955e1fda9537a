package file

import (
	"errors"
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
)

func TestGroups_BacklogComesAndGoes_ExistOnlyMeanwhile(t *testing.T) {
	s, all := openIn(t, Options{FS: vfs.NewMem()}), storetest.Mixed(100)
	want := func(groups bool) {
		t.Helper()
		if has := s.current.Load().countKeys("W", 1) > 0; has != groups {
			t.Fatalf("the store has groups: %v", has)
		}
		storetest.WantOrders(t, s, all, 7)
	}
	for _, r := range all {
		storetest.Write(t, s, storetest.New(r))
	}
	want(false)
	cold := storetest.Cold("cold", storetest.QueueShelf, 1)
	storetest.Write(t, s, cold)
	storetest.Write(t, s, task.Change{Forget: "cold", Unfinished: true, Seq: cold.Record.Seq})
	for i, r := range all[:50] {
		all[i] = storetest.Small(r.ID, task.State(1+i%5))
		all[i].Task, all[i].Enqueued = r.Task, r.Enqueued
		storetest.Write(t, s, storetest.Later(all[i], r.State))
	}
	want(true)
	s.current.Load().groups.changes = groupsReview
	storetest.Write(t, s)
	want(false)
}

func TestOpen_Format7WithColdTasks_AddsThemToTheGroups(t *testing.T) {
	const n = indexStep + 10
	o := Options{FS: vfs.NewMem()}
	s, changes := openIn(t, o), []task.Change{storetest.New(storetest.Small("warm", task.Queued))}
	for i := range n - 1 {
		changes = append(changes, storetest.Cold(fmt.Sprint("t", i), storetest.QueueShelf, 1))
	}
	storetest.Write(t, s, changes...)
	db := s.current.Load().db
	if err := errors.Join(db.DeleteRange([]byte("W"), after("W"), pebble.NoSync), db.Set([]byte(versionKey), []byte{7}, pebble.NoSync), db.Flush(), s.Close()); err != nil {
		t.Fatal(err)
	}
	s = openIn(t, o)
	for range 2 { // while the indexer works, and afterwards
		if page, _, err := s.List(t.Context(), task.Query{State: task.Queued, Order: task.ByEnqueued, Limit: 2 * n}); err != nil || len(page) != n {
			t.Errorf("%d of %d tasks are listed; error %v", len(page), n, err)
		}
		testkit.Eventually(t, "all tasks are in the groups", s.current.Load().grouped.Load)
	}
}
