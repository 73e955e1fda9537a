package file

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"reparto/internal/core/task"
	"reparto/internal/store/segment"
	"reparto/internal/store/storetest"
)

// The dispatcher repeats all parts of a large group if a later part fails.
func TestCollector_OutcomeWrittenTwice_FreesBothCopies(t *testing.T) {
	mem := vfs.NewMem()
	s := segmented(t, mem)
	r := member(0)
	r.Outcome.Result = make([]byte, 256<<10)
	storetest.Write(t, s, storetest.New(queued(r.ID)))
	storetest.Write(t, s, task.Change{Record: r, Was: task.Queued})
	mem.TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 1 << 40})
	if _, err := s.Write(t.Context(), nil); err == nil {
		t.Fatal("a full disk accepts the later part")
	}
	mem.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 1 << 39, TotalBytes: 1 << 40})
	storetest.Write(t, s, task.Change{Record: r, Was: task.Queued})
	wantSegments(t, s, "[1 2]")
	forget(t, s, 0)
	collectNow(t, s)
	wantSegments(t, s, "[]")
}

// At the floor, the store could neither finish the move nor delete a task.
func TestCollector_NoRoomToMove_RemovesOnlyUnusedSegments(t *testing.T) {
	mem := vfs.NewMem()
	s := sparse(t, mem)
	mem.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: uint64(s.o.floor()) + 32<<10, TotalBytes: 1 << 40})
	forget(t, s, 8)
	collectNow(t, s)
	wantSegments(t, s, "[1 2]")
}

func TestCollector_UnreadableSegment_CollectsTheOthers(t *testing.T) {
	f := &faults{fails: syscall.EIO, hits: func(op errorfs.Op) bool {
		return op.Kind == errorfs.OpFileReadAt && has(op.Path, segment.Name(1))
	}}
	mem := vfs.NewMem()
	s := sparse(t, f.wrap(mem))
	nearlyFull(mem)
	forget(t, s, 0)
	f.on.Store(true)
	collectNow(t, s)
	wantSegments(t, s, "[1 4]")
	wantMembers(t, s, 4, 5, 8)
}

// The wasteful segments are too large to move. Moving the others only replaces their commits.
func TestCollector_OnlyFullSegmentsCanMove_LeavesThem(t *testing.T) {
	mem := vfs.NewMem()
	s := openWith(t, "data", Options{FS: mem, Memory: 8 << 20}) // segments of 2 MiB
	s.collector.last = time.Now().Add(time.Hour)
	for n := range 5 {
		kept, deleted := sized(fmt.Sprint("kept-", n), 700<<10), sized(fmt.Sprint("deleted-", n), 1400<<10)
		storetest.Write(t, s, storetest.New(kept), storetest.New(deleted))
		storetest.Write(t, s, task.Change{Forget: deleted.ID})
	}
	storetest.Write(t, s, tasksOf(0, 500, 1000)...)
	mem.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: uint64(s.o.floor()) + 800<<10, TotalBytes: 1 << 40})
	if n := s.collectable(s.current.Load()); n != 0 {
		t.Errorf("segment %d would be moved", n)
	}
}
