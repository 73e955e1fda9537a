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

// The indexes need space, and only a store that serves can delete tasks. So Open can't complete the indexes.
func TestOpen_Format5OnAFullDisk_ServesAndIsIndexedOnceThereIsRoom(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for name, free := range map[string]int64{"no byte is free": 0, "only deletions are stored": 2 << 20} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			all := append([]*task.Record{storetest.Full("done", task.Succeeded)}, storetest.Mixed(2*indexStep+10)...)
			disk := withoutIndexes(t, all)
			setFree(disk, free)
			s := openIn(t, Options{FS: disk, AwaitRoom: true})
			storetest.Want(t, s, all[0].ID, all[0])
			if page, _, err := s.List(t.Context(), task.Query{Key: "k", Limit: 5}); err != nil || len(page) != 5 {
				t.Errorf("the order by ID: %d tasks, %v", len(page), err)
			}

			setFree(disk, 2<<20)
			storetest.Write(t, s, task.Change{Forget: all[0].ID})
			_, _, err := s.List(t.Context(), task.Query{Order: task.ByEnqueued})
			if !errors.Is(err, task.ErrUnindexed) {
				t.Errorf("an order by time, without room for its index: %v", err)
			}

			setFree(disk, 1<<30)
			storetest.Write(t, s)
			testkit.Eventually(t, "all tasks are indexed", s.current.Load().hasAllIndexes)
			storetest.WantOrders(t, s, all[1:], 1000)
		})
	}
}

// After task.ErrNoEdges, the retention deletes tasks without regard to their dependents.
func TestDependents_OpenedOnAFullDisk_AnswersIfTheIndexIsComplete(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		format   byte
		unlinked string // the value of unlinkedKey; empty if it is absent
		complete bool
	}{
		"today's format":             {format, indexedAll, true},
		"as 0.4.0 leaves it":         {edgesFormat, "", true},
		"the indexer has not ended":  {format, notePrefix, false},
		"a format without the index": {edgesFormat - 1, "", false},
	} {
		t.Run(name, func(t *testing.T) {
			disk := vfs.NewMem()
			s := openIn(t, Options{FS: disk})
			storetest.Write(t, s, storetest.Dependent("a", task.Scheduled, "d"))
			db := s.current.Load().db
			succeed(t, db.Set([]byte(versionKey), []byte{c.format}, pebble.NoSync))
			succeed(t, db.Delete([]byte(unlinkedKey), pebble.NoSync))
			if c.unlinked != "" {
				succeed(t, db.Set([]byte(unlinkedKey), []byte(c.unlinked), pebble.NoSync))
			}
			succeed(t, db.Flush())
			storetest.Write(t, s, storetest.Dependent("only-in-the-log", task.Scheduled, "d"))
			succeed(t, s.Close())

			setFree(disk, 0)
			s = openIn(t, Options{FS: disk, AwaitRoom: true})
			if c.complete {
				storetest.WantEdges(t, s, []string{"d"}, "d a", "d only-in-the-log")
				return
			}
			edges, err := s.Dependents(t.Context(), task.EdgeQuery{Dependencies: []string{"d"}, Limit: 9})
			if !errors.Is(err, task.ErrNoEdges) {
				t.Errorf("an incomplete index answers %v, %v", edges, err)
			}
		})
	}
}
