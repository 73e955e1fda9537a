package file

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
)

// unchecked returns a store as 0.4.0 leaves it, whose notes take the indexer three steps. With lost, the
// first and the last note have no edge.
func unchecked(t *testing.T, lost bool) *vfs.MemFS {
	t.Helper()
	disk := vfs.NewCrashableMem()
	s := openIn(t, Options{FS: disk})
	many := make([]string, 2*indexStep)
	for i := range many {
		many[i] = fmt.Sprint("other-", i)
	}
	first := storetest.Dependent("a", task.Scheduled, "d")
	first.Notes = append(first.Notes, task.Note{Name: "output", Body: []byte("text")})
	wide, last := storetest.Dependent("wide", task.Cancelled, many...), storetest.Dependent("z", task.Cancelled, "d")
	storetest.Write(t, s, first, wide, last)
	db := s.current.Load().db
	if lost {
		succeed(t, db.DeleteRange([]byte(edgePrefix+"d/"), after(edgePrefix+"d/"), pebble.NoSync))
	}
	succeed(t, db.Delete([]byte(unlinkedKey), pebble.NoSync), db.Flush(), s.Close())
	return disk
}

func TestOpen_LostEdges_AreAddedOnceDespiteCrashes(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	disk := unchecked(t, true)
	var mu sync.Mutex
	var disks []*vfs.MemFS
	s := openIn(t, Options{FS: before(disk, func(op errorfs.Op) {
		if isSync(op) || isLog(op) && op.Kind == errorfs.OpFileWriteAt {
			mu.Lock()
			defer mu.Unlock()
			disks = append(disks, crash(disk, 50, uint64(len(disks))))
		}
	})})
	storetest.WantEdges(t, s, []string{"d"}, "d a", "d z")
	succeed(t, s.Close())

	resumed := 0
	for _, crashed := range disks {
		s = openIn(t, Options{FS: crashed, ReadOnly: true})
		if at, _ := s.current.Load().progress(uncheckedKey); strings.HasPrefix(at, notePrefix) {
			resumed++
		}
		succeed(t, s.Close())
		s = openIn(t, Options{FS: crashed})
		storetest.WantEdges(t, s, []string{"d"}, "d a", "d z")
		succeed(t, s.Close())
	}
	if resumed == 0 {
		t.Errorf("none of %d crashes was in the middle", len(disks))
	}

	s = openIn(t, Options{FS: disk})
	if s.indexer.relinking.Load() != nil {
		t.Error("the next start adds the edges again")
	}
}

func TestDependents_WhileLostEdgesAreAdded_Waits(t *testing.T) {
	t.Parallel()
	held := make(chan struct{})
	s := openIn(t, Options{FS: before(unchecked(t, true), func(op errorfs.Op) {
		if isLog(op) && op.Kind == errorfs.OpCreate {
			<-held
		}
	})})
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	edges, err := s.Dependents(ctx, task.EdgeQuery{Dependencies: []string{"d"}, Limit: 2})
	if !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("the edges are %v, %v; want to wait for them", edges, err)
	}
	close(held)
	storetest.WantEdges(t, s, []string{"d"}, "d a", "d z")
}

func TestDependents_FullDiskStopsTheCheck_AnswersFromTheIndex(t *testing.T) {
	t.Parallel()
	disk := unchecked(t, false)
	setFree(disk, DefaultMinFree/2)
	s := openIn(t, Options{FS: disk})
	storetest.WantEdges(t, s, []string{"d"}, "d a", "d z")
}

func TestOpen_DamagedNotesStopTheCheck_KeepsTheIndexes(t *testing.T) {
	t.Parallel()
	disk := unchecked(t, false)
	change(t, disk, ".sst", func(table []byte) []byte {
		if at := bytes.Index(table, []byte("wide/a0")); at >= 0 {
			return flip(table, at)
		}
		return table
	})
	damaged := make(chan struct{})
	s := openIn(t, Options{FS: disk, OnDamage: sync.OnceFunc(func() { close(damaged) })})
	if edges, err := s.Dependents(t.Context(), task.EdgeQuery{Dependencies: []string{"d"}, Limit: 9}); len(edges) != 2 {
		t.Errorf("the edges are %v, %v", edges, err)
	}
	if _, _, err := s.List(t.Context(), task.Query{Order: task.ByEnqueued, Limit: 1}); err != nil {
		t.Error(err)
	}
	select {
	case <-damaged:
	default:
		t.Error("the damage is not reported")
	}
}
