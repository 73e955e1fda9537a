package file

import (
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"reparto/internal/core/task"
	"reparto/internal/store/segment"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
)

func isSync(op errorfs.Op) bool {
	return op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileSyncData
}

// crash returns the disk after a power failure. It has a percentage of the unsynced blocks.
func crash(mem *vfs.MemFS, percent int, seed uint64) *vfs.MemFS {
	return mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: rand.New(rand.NewPCG(seed, 1))})
}

// TestStore_PowerLostAgainAndAgain_HasEveryWriteWholeOrNot runs a store on the disk that the last
// power failure has left. The power fails at a random operation, also while the store is opened.
func TestStore_PowerLostAgainAndAgain_HasEveryWriteWholeOrNot(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	chance := rand.New(rand.NewPCG(testkit.Scale[uint64](1, 2), 1))
	mem, stored := vfs.NewCrashableMem(), map[string]*task.Record{}
	if err := open(t, "data", mem).Close(); err != nil {
		t.Fatal(err)
	}
	for life := range testkit.Scale(30, 150) {
		var after atomic.Pointer[vfs.MemFS]
		var left atomic.Int64
		left.Store(1 + chance.Int64N(150))
		disk, percent, seed := mem, chance.IntN(3)*50, chance.Uint64()
		s := segmented(t, before(disk, func(op errorfs.Op) {
			if op.Kind.ReadOrWrite() == errorfs.OpIsWrite && left.Add(-1) == 0 {
				after.Store(crash(disk, percent, seed))
			}
		}))
		pending := stored
		for n := 0; left.Load() > 0; n++ {
			var changes []task.Change
			pending, changes = changeSome(chance, stored, fmt.Sprint(life, "-", n))
			storetest.Write(t, s, changes...)
			if left.Load() > 0 {
				stored = pending
			}
			if chance.IntN(5) == 0 {
				collectNow(t, s)
			}
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		mem = after.Load()
		s = openWith(t, "data", Options{FS: mem, ReadOnly: true, OnDamage: func() { t.Error("damage is reported") }})
		if differs(t, s, stored) != "" {
			stored = pending
		}
		if id := differs(t, s, stored); id != "" {
			t.Fatalf("after life %d, task %s is not as it was written", life, id)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// changeSome returns the changes that delete or create four of 40 tasks, and the tasks after that.
func changeSome(chance *rand.Rand, before map[string]*task.Record, label string) (map[string]*task.Record, []task.Change) {
	after, changes := maps.Clone(before), []task.Change(nil)
	for _, n := range chance.Perm(40)[:4] {
		id := fmt.Sprint("t-", n)
		if before[id] != nil {
			delete(after, id)
			changes = append(changes, task.Change{Forget: id})
			continue
		}
		after[id] = sized(label, 20+chance.IntN(1<<chance.IntN(17)))
		after[id].ID = id
		changes = append(changes, storetest.New(after[id]))
	}
	return after, changes
}

// differs returns the ID of one of changeSome's tasks that the store does not have as wanted.
func differs(t *testing.T, s *Store, want map[string]*task.Record) string {
	for n := range 40 {
		id := fmt.Sprint("t-", n)
		got, err := s.Get(t.Context(), id)
		if err != nil {
			t.Fatal(err)
		}
		if (got == nil) != (want[id] == nil) || got != nil && string(got.Payload) != string(want[id].Payload) {
			return id
		}
	}
	return ""
}

// duringSlowWrite writes a task with its payload in a segment. It calls f when the database has the
// task and the log does not. The write continues once all goroutines that f has started are blocked.
func duringSlowWrite(t *testing.T, mem *vfs.MemFS, f func(*Store)) {
	var armed atomic.Bool
	var s *Store
	s = open(t, "data", before(mem, func(op errorfs.Op) {
		if isLog(op) && op.Kind == errorfs.OpFileWriteAt && armed.Swap(false) {
			synctest.Wait()
			f(s)
			synctest.Wait()
		}
	}))
	armed.Store(true)
	storetest.Write(t, s, storetest.New(sized("slow", minApartBytes)))
}

func TestFlush_LogNotSyncedYet_Waits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.NewCrashableMem()
		var after *vfs.MemFS
		duringSlowWrite(t, mem, func(s *Store) {
			if _, err := s.current.Load().db.AsyncFlush(); err != nil {
				t.Error(err)
			}
			synctest.Wait()
			after = crash(mem, 0, 0)
		})
		storetest.Want(t, open(t, "data", after), "slow", nil)
	})
}

func TestGet_PayloadNotWrittenYet_Waits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reader sync.WaitGroup
		duringSlowWrite(t, vfs.NewMem(), func(s *Store) {
			reader.Go(func() { storetest.Want(t, s, "slow", sized("slow", minApartBytes)) })
		})
		reader.Wait()
	})
}

func TestOpen_PowerLostWhilePebbleReplacesItsManifest_Opens(t *testing.T) {
	mem := afterACrash(t)
	var crashes []*vfs.MemFS
	open(t, "data", before(mem, func(op errorfs.Op) {
		if op.Kind == errorfs.OpRemove && strings.Contains(op.Path, "marker.manifest.") {
			for seed := range uint64(20) {
				crashes = append(crashes, crash(mem, 50, seed))
			}
		}
	}))
	if len(crashes) == 0 {
		t.Fatal("the manifest was not replaced")
	}
	for _, after := range crashes {
		storetest.Want(t, openWith(t, "data", Options{FS: after, ReadOnly: true}), "two", queued("two"))
	}
}

func TestWrite_AfterFailedSync_PutsTheEarlierWriteOnDisk(t *testing.T) {
	mem := vfs.NewCrashableMem()
	f := &faults{fails: syscall.EIO, hits: disasters["the log can't be synced"]}
	s, r := open(t, "data", f.wrap(mem)), sized("t", minApartBytes)
	f.on.Store(true)
	if _, err := s.Write(t.Context(), []task.Change{storetest.New(r)}); err == nil {
		t.Fatal("the write did not fail")
	}
	f.on.Store(false)
	storetest.Write(t, s)
	storetest.Want(t, s, "t", r)
	storetest.Want(t, open(t, "data", crash(mem, 0, 0)), "t", r)
}

func TestWrite_AfterOneWasAbandoned_LeavesItsPayloadOut(t *testing.T) {
	s := open(t, "data", vfs.NewMem())
	g := &s.current.Load().segments
	g.writer.Add([]byte(contentPrefix+"abandoned"), make([]byte, 1000))
	storetest.Write(t, s, storetest.New(sized("next", minApartBytes)))
	if got, want := g.writer.Size(), g.all[1].size; got != want {
		t.Errorf("the segment has %d bytes, and the database counts %d", got, want)
	}
}

func TestOpen_TornWrite_IsLoggedAndIsNoDamage(t *testing.T) {
	mem := afterACrash(t)
	truncateLog(t, mem, logSize(t, mem)-1)
	var log strings.Builder
	s := openWith(t, "data", Options{FS: mem, Log: slog.New(slog.NewTextHandler(&log, nil))})
	if got := log.String(); !strings.Contains(got, "ends with an incomplete write") || strings.Contains(got, "ERROR") {
		t.Errorf("the log is %q", got)
	}
	storetest.Want(t, s, "one", queued("one"))
}

// The test also follows the remedy in docs/operate/storage.md.
func TestOpen_DamagedWriteBeforeOthers_IsRefused(t *testing.T) {
	mem := vfs.NewMem()
	s := open(t, "data", mem)
	storetest.Write(t, s, storetest.New(queued("before")))
	intact := s.current.Load().segments.writer.Size()
	storetest.Write(t, s, storetest.New(queued("damaged")))
	storetest.Write(t, s, storetest.New(queued("after")))
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	change(t, mem, segment.Suffix, func(b []byte) []byte { return flip(b, int(intact)+60) })
	want := fmt.Sprintf("intact only up to byte %d of 000001.seg", intact)
	if _, err := Open(t.Context(), "data", Options{FS: mem}); err == nil || !strings.Contains(err.Error(), want) {
		t.Fatalf("got %v, want %q", err, want)
	}
	truncateLog(t, mem, intact)
	reports := 0
	s = openWith(t, "data", Options{FS: mem, OnDamage: func() { reports++ }})
	if storetest.Want(t, s, "before", queued("before")); reports != 1 {
		t.Errorf("the lost writes were reported %d times", reports)
	}
}

func TestOpen_LargePayloads_ReadsOnlyTheEndOfTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.NewCrashableMem()
		s := segmented(t, mem)
		for n := range flushEvery + 1 {
			fillSegment(t, s, 4*n)
		}
		synctest.Wait()
		var read atomic.Int64
		after := segmented(t, before(crash(mem, 0, 0), func(op errorfs.Op) {
			if isLog(op) && op.Kind == errorfs.OpOpen {
				read.Add(1)
			}
		}))
		if read.Load() > 3 {
			t.Errorf("%d segments were read", read.Load())
		}
		wantMembers(t, after, 0, 4*flushEvery+3)
	})
}

func TestOpen_ReadOnly_ServesTheLogAndChangesNothing(t *testing.T) {
	mem := vfs.NewCrashableMem()
	s := open(t, "data", mem)
	storetest.Write(t, s, storetest.New(queued("deleted")))
	if err := s.current.Load().db.Flush(); err != nil {
		t.Fatal(err)
	}
	r := sized("t", minApartBytes)
	storetest.Write(t, s, storetest.New(r), storetest.New(queued("brief")), task.Change{Forget: "brief"}, task.Change{Forget: "deleted"})
	s = openWith(t, "data", Options{ReadOnly: true, FS: before(crash(mem, 0, 0), func(op errorfs.Op) {
		if op.Kind == errorfs.OpCreate || op.Kind == errorfs.OpRemove || isLog(op) && op.Kind == errorfs.OpFileWriteAt || isSync(op) {
			t.Errorf("it changes %s", op.Path)
		}
	})})
	var readers sync.WaitGroup
	for range 4 {
		readers.Go(func() {
			storetest.Want(t, s, "t", r)
			if page, _, err := s.List(t.Context(), task.Query{Limit: 9}); err != nil || len(page) != 1 {
				t.Errorf("listed %d tasks, %v", len(page), err)
			}
		})
	}
	readers.Wait()
}

// On a real disk, writes bypass the page cache and reads use it.
func TestGet_BesideWritesToTheSameBlock_ReadsThePayload(t *testing.T) {
	t.Parallel()
	s := openWith(t, t.TempDir(), Options{alwaysApart: true})
	var readers sync.WaitGroup
	defer readers.Wait()
	for n := range 300 {
		r := sized(fmt.Sprint("t-", n), 1000)
		storetest.Write(t, s, storetest.New(r))
		readers.Go(func() { storetest.Want(t, s, r.ID, r) })
	}
}
