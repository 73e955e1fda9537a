package file

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"reparto/internal/core/task"
	"reparto/internal/store/segment"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
)

// sized returns a queued task with a payload that depends on its ID.
func sized(id string, size int) *task.Record {
	r := queued(id)
	r.Payload, r.PayloadBytes = bytes.Repeat([]byte(id), size/len(id)+1)[:size], size
	return r
}

// segmented opens a store with segments of 256 KiB. Its collector starts only in collectNow.
func segmented(t *testing.T, fs vfs.FS) *Store {
	t.Helper()
	s := openWith(t, "data", Options{FS: fs, Memory: 1 << 20})
	s.collector.last = time.Now().Add(time.Hour)
	return s
}

func collectNow(t *testing.T, s *Store) {
	t.Helper()
	if err := s.begin(t.Context()); err != nil {
		t.Fatal(err)
	}
	s.collector.last = time.Time{}
	s.startCollector(s.current.Load())
	s.collector.last = time.Now().Add(time.Hour)
	s.end()
	s.collector.done.Wait()
}

// member returns the nth of a series of finished tasks. Four of them fill a segment.
func member(n int) *task.Record {
	r := storetest.Full(fmt.Sprint("t-", n), task.Succeeded)
	r.Payload, r.PayloadBytes = sized(r.ID, 32<<10).Payload, 32<<10
	r.Outcome.Result = sized("result of "+r.ID, 32<<10).Payload
	return r
}

// fillSegment writes the four members from first on.
func fillSegment(t *testing.T, s *Store, first int) {
	t.Helper()
	var changes []task.Change
	for n := range 4 {
		changes = append(changes, storetest.New(member(first+n)))
	}
	storetest.Write(t, s, changes...)
}

func forget(t *testing.T, s *Store, members ...int) {
	t.Helper()
	var changes []task.Change
	for _, n := range members {
		changes = append(changes, task.Change{Forget: member(n).ID})
	}
	storetest.Write(t, s, changes...)
}

// sparse returns a store with three segments, in which the members 0, 4, 5 and 8 are left.
// Only a nearly full disk makes it collect all of them.
func sparse(t *testing.T, fs vfs.FS) *Store {
	t.Helper()
	s := segmented(t, fs)
	for n := range 3 {
		fillSegment(t, s, 4*n)
	}
	forget(t, s, 1, 2, 3, 6, 7, 9, 10, 11)
	return s
}

func wantMembers(t *testing.T, s *Store, members ...int) {
	t.Helper()
	for _, n := range members {
		storetest.Want(t, s, member(n).ID, member(n))
	}
}

// wantSegments checks which files exist. It leaves out a head without bodies, which any commit
// creates.
func wantSegments(t *testing.T, s *Store, want string) {
	t.Helper()
	in := s.current.Load()
	got, err := in.segmentFiles()
	if u := in.segments.all[in.segments.head]; u.live == 0 && u.size < minHeadWaste {
		got = slices.DeleteFunc(got, func(n uint64) bool { return n == in.segments.head })
	}
	if err != nil || fmt.Sprint(got) != want {
		t.Fatalf("the segments are %v, %v; want %s", got, err, want)
	}
}

func nearlyFull(mem *vfs.MemFS) {
	mem.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: DefaultMinFree - 1, TotalBytes: 1 << 40})
}

// before calls f before each operation of a file system.
func before(fs vfs.FS, f func(errorfs.Op)) vfs.FS {
	return errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error { f(op); return nil }))
}

func TestWrite_LargeEnough_KeepsThePayloadInTheSegment(t *testing.T) {
	s := segmented(t, vfs.NewMem())
	storetest.Write(t, s, storetest.New(sized("a", minApartBytes-1)))
	wantSegments(t, s, "[]")
	r := sized("b", minApartBytes)
	r.Metadata = map[string]string{"in": "segment"}
	storetest.Write(t, s, storetest.New(r))
	wantSegments(t, s, "[1]")
	storetest.Want(t, s, "b", r)
	if page, _, err := s.List(t.Context(), task.Query{Limit: 9, Metadata: r.Metadata}); err != nil || len(page) != 1 {
		t.Errorf("found %d tasks by metadata, %v", len(page), err)
	}
}

func TestCollector_DeletedTasks_FreeTheirSpace(t *testing.T) {
	mem := vfs.NewMem()
	s := sparse(t, mem)
	forget(t, s, 8)
	collectNow(t, s)
	wantSegments(t, s, "[1 2]") // too little is wasted to move anything
	fillSegment(t, s, 12)
	fillSegment(t, s, 16)
	forget(t, s, 14, 15, 18, 19)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s = segmented(t, mem)
	collectNow(t, s)
	wantSegments(t, s, "[2 4 5 7]")
	wantMembers(t, s, 0, 4, 5, 12, 13, 16, 17)
	nearlyFull(mem)
	forget(t, s, 0, 4, 5, 12, 13, 16, 17)
	collectNow(t, s)
	wantSegments(t, s, "[]")
	if left := keysOf(t, s); len(left) > 0 {
		t.Errorf("the keys %q are left", left)
	}
}

func TestCollector_WrongCount_LosesNothing(t *testing.T) {
	s := segmented(t, vfs.NewMem())
	fillSegment(t, s, 0)
	if err := s.maintain(s.current.Load(), func(w *writer) error { w.account(1, usage{live: -1 << 30}); return nil }); err != nil {
		t.Fatal(err)
	}
	collectNow(t, s)
	wantSegments(t, s, "[2]")
	wantMembers(t, s, 0, 1, 2, 3)
}

func TestCollector_TaskReplacedMeanwhile_KeepsTheNewOne(t *testing.T) {
	s := sparse(t, vfs.NewMem())
	in := s.current.Load()
	live, _, err := in.liveEntries(segment.Ref{Segment: 1, Size: in.segments.all[1].size})
	if err != nil || len(live) != 2 {
		t.Fatal(len(live), err)
	}
	storetest.Write(t, s, task.Change{Forget: "t-0"}, storetest.New(queued("t-0")))
	if err := s.maintain(in, func(w *writer) error { return w.move(live) }); err != nil {
		t.Fatal(err)
	}
	storetest.Want(t, s, "t-0", queued("t-0"))
}

func TestGet_SegmentCollectedMeanwhile_FindsTheTask(t *testing.T) {
	var armed atomic.Bool
	var s *Store
	mem := vfs.NewMem()
	s = sparse(t, before(mem, func(op errorfs.Op) {
		if op.Kind == errorfs.OpOpen && has(op.Path, segment.Suffix) && armed.Swap(false) {
			collectNow(t, s)
		}
	}))
	nearlyFull(mem)
	armed.Store(true)
	wantMembers(t, s, 0)
	wantSegments(t, s, "[4]")
}

func TestCheckpoint_SegmentsCollectedLater_KeepsThem(t *testing.T) {
	mem := vfs.NewCrashableMem()
	s := sparse(t, mem)
	dir, err := s.Checkpoint(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	forget(t, s, 0, 4, 5, 8)
	collectNow(t, s)
	wantSegments(t, s, "[]")
	o := Options{FS: mem.CrashClone(vfs.CrashCloneCfg{}), ReadOnly: true}
	wantMembers(t, openWith(t, filepath.ToSlash(dir[strings.LastIndex(dir, "data"):]), o), 0, 4, 5, 8)
}

func TestSegment_Damaged_AffectsOnlyOneTask(t *testing.T) {
	mem := vfs.NewMem()
	if err := sparse(t, mem).Close(); err != nil {
		t.Fatal(err)
	}
	change(t, mem, segment.Name(2), flippedEarly)
	s := segmented(t, mem)
	var reports atomic.Int64
	s.o.OnDamage = func() { reports.Add(1) }
	if _, err := s.Get(t.Context(), "t-4"); !errors.Is(err, errDamaged) || reports.Load() != 1 {
		t.Errorf("got %v and %d reports", err, reports.Load())
	}
	nearlyFull(mem)
	forget(t, s, 4)
	collectNow(t, s)
	wantSegments(t, s, "[2 5]")
	wantMembers(t, s, 0, 5, 8)
}

func TestLoad_MetadataInDamagedSegment_LoadsAllTasks(t *testing.T) {
	mem := vfs.NewMem()
	s, empty := segmented(t, mem), sized("a", 0)
	empty.Metadata = map[string]string{"k": strings.Repeat("v", bodyInline)}
	storetest.Write(t, s, storetest.New(empty), storetest.New(sized("b", minApartBytes)))
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	change(t, mem, segment.Name(1), flippedEarly)
	if page, _, err := segmented(t, mem).Load(t.Context(), task.Page{Limit: 9}); err != nil || len(page) != 2 {
		t.Errorf("got %d tasks, %v", len(page), err)
	}
}

func TestOpen_PowerLostAfterCollection_KeepsMovedTasks(t *testing.T) {
	mem := vfs.NewCrashableMem()
	collectNow(t, sparse(t, mem))
	if err := syncDirectory(mem, "data"); err != nil { // the removals have reached the disk
		t.Fatal(err)
	}
	wantMembers(t, segmented(t, mem.CrashClone(vfs.CrashCloneCfg{})), 0, 4, 5, 8)
}

// TestSegments_PowerLostAtAnySync_LosesNothing cuts the power during writes and collection,
// with none or a part of the unsynced data on disk. Each Write is stored whole or not at all.
func TestSegments_PowerLostAtAnySync_LosesNothing(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	type crash struct {
		fs           *vfs.MemFS
		acknowledged int
	}
	var mu sync.Mutex
	var crashes []crash
	var acknowledged atomic.Int64
	mem, chance := vfs.NewCrashableMem(), rand.New(rand.NewPCG(1, 1))
	s := segmented(t, before(mem, func(op errorfs.Op) {
		mu.Lock()
		defer mu.Unlock()
		if n := int(acknowledged.Load()); n > 0 && isSync(op) {
			for _, percent := range testkit.Scale([]int{70}, []int{0}) {
				crashes = append(crashes, crash{mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: chance}), n})
			}
		}
	}))
	for n := range 2 {
		fillSegment(t, s, 4*n)
		acknowledged.Add(1)
	}
	nearlyFull(mem)
	forget(t, s, 1, 2, 5, 6)
	collectNow(t, s)
	wantSegments(t, s, "[3]")
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	for _, c := range crashes {
		after := segmented(t, c.fs)
		storetest.Write(t, after, storetest.New(sized("next", minApartBytes)))
		wantMembers(t, after, 0, 3)
		if found, err := after.GetMany(t.Context(), []string{"t-4", "t-7"}); err != nil || len(found) > 0 || c.acknowledged > 1 {
			wantMembers(t, after, 4, 7)
		}
		in := after.current.Load()
		if files, err := in.segmentFiles(); err != nil || len(files) != len(in.segments.all) {
			t.Errorf("the files %v are left for the segments %v; %v", files, in.segments.all, err)
		}
		if err := after.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// TestCollector_AnyOperationFails_LosesNothing fails each operation on segments in turn.
func TestCollector_AnyOperationFails_LosesNothing(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for n := int64(1); ; n++ {
		var count atomic.Int64
		f := &faults{fails: errors.New("broken"), hits: func(op errorfs.Op) bool {
			return isLog(op) && count.Add(1) == n
		}}
		mem := vfs.NewCrashableMem()
		s := sparse(t, f.wrap(mem))
		f.on.Store(true)
		collectNow(t, s)
		f.on.Store(false)
		after := segmented(t, mem.CrashClone(vfs.CrashCloneCfg{}))
		for _, store := range []*Store{s, after} {
			storetest.Write(t, store)
			wantMembers(t, store, 0, 4, 5, 8)
			if err := store.Close(); err != nil {
				t.Fatal(err)
			}
		}
		if count.Load() < n {
			return
		}
	}
}
