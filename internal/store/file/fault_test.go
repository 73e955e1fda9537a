package file

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"reparto/internal/core/task"
	"reparto/internal/store/segment"
	"reparto/internal/store/storetest"
)

func queued(id string) *task.Record { return storetest.Full(id, task.Queued) }

// TestWrite_PowerLost_AcknowledgedWritesSurvive: the machine loses power after each write. All acknowledged writes
// survive, whether or not unsynced data does.
func TestWrite_PowerLost_AcknowledgedWritesSurvive(t *testing.T) {
	fs := vfs.NewCrashableMem()
	s := open(t, "var/lib/data", fs)
	want := map[string]*task.Record{}
	for n := range 20 {
		a, b := fmt.Sprintf("t-%02d", n), fmt.Sprintf("t-%02d", n-1)
		want[a] = queued(a)
		changes := []task.Change{storetest.New(want[a])}
		if n > 0 {
			want[b] = storetest.Full(b, task.Succeeded)
			changes = append(changes, storetest.Later(want[b], task.Queued))
		}
		if n == 10 {
			want["t-03"] = nil
			changes = append(changes, task.Change{Forget: "t-03"})
		}
		storetest.Write(t, s, changes...)
		after := open(t, "var/lib/data", fs.CrashClone(vfs.CrashCloneCfg{}))
		for id, r := range want {
			storetest.Want(t, after, id, r)
		}
		if err := after.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// TestOpen_TornLog_KeepsEarlierWrites: the end of the log is missing, as after a crash during a write.
// Earlier writes survive, and new ones work.
func TestOpen_TornLog_KeepsEarlierWrites(t *testing.T) {
	for _, cut := range []int64{1, 7, 50, 300} {
		fs := vfs.NewCrashableMem()
		s := open(t, "data", fs)
		storetest.Write(t, s, storetest.New(queued("old")))
		before := logSize(t, fs)
		storetest.Write(t, s, storetest.New(queued("torn")))
		torn := fs.CrashClone(vfs.CrashCloneCfg{})
		truncateLog(t, torn, max(before, logSize(t, torn)-cut))
		after := open(t, "data", torn)
		storetest.Want(t, after, "old", queued("old"))
		storetest.Want(t, after, "torn", nil)
		storetest.Write(t, after, storetest.New(queued("next")))
		storetest.Want(t, after, "next", queued("next"))
	}
}

// lastLog returns the name of the newest segment and its content up to the last byte that
// is not zero.
func lastLog(t *testing.T, fs vfs.FS) (name string, content []byte) {
	t.Helper()
	names, err := fs.List("data")
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range names {
		if filepath.Ext(n) == segment.Suffix && n > name {
			name = n
		}
	}
	name = fs.PathJoin("data", name)
	f, err := fs.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		t.Fatal(err)
	}
	content = make([]byte, info.Size())
	if _, err := f.ReadAt(content, 0); err != nil {
		t.Fatal(err)
	}
	return name, []byte(strings.TrimRight(string(content), "\x00"))
}

func logSize(t *testing.T, fs vfs.FS) int64 {
	_, content := lastLog(t, fs)
	return int64(len(content))
}

func truncateLog(t *testing.T, fs vfs.FS, size int64) {
	t.Helper()
	name, content := lastLog(t, fs)
	f, err := fs.Create(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.Write(content[:size]); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		t.Fatal(err)
	}
}

// faults makes the operations selected by hits fail while on is set.
type faults struct {
	on    atomic.Bool
	fails error
	hits  func(errorfs.Op) bool
}

func (f *faults) wrap(fs vfs.FS) vfs.FS {
	return errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if f.on.Load() && f.hits(op) {
			return f.fails
		}
		return nil
	}))
}

func isLog(op errorfs.Op) bool { return strings.HasSuffix(op.Path, segment.Suffix) }

var disasters = map[string]func(errorfs.Op) bool{
	"the log can't be synced": func(op errorfs.Op) bool {
		return isLog(op) && (op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileSyncData || op.Kind == errorfs.OpFileSyncTo)
	},
	"the log can't be written": func(op errorfs.Op) bool { return isLog(op) && op.Kind == errorfs.OpFileWriteAt },
	"nothing can be written":   func(op errorfs.Op) bool { return op.Kind.ReadOrWrite() == errorfs.OpIsWrite },
	"nothing works":            func(errorfs.Op) bool { return true },
}

// TestWrite_DiskFault_FailsThenRecovers: while the disk fails, every write fails but the process continues.
// When the disk works again, so does the store.
func TestWrite_DiskFault_FailsThenRecovers(t *testing.T) {
	for name, hits := range disasters {
		for _, fails := range []error{syscall.EIO, syscall.ENOSPC} {
			t.Run(name+": "+fails.Error(), func(t *testing.T) {
				mem := vfs.NewCrashableMem()
				f := &faults{fails: fails, hits: hits}
				s := open(t, "data", f.wrap(mem))
				old := queued("old")
				storetest.Write(t, s, storetest.New(old), storetest.Pause("f"))

				f.on.Store(true)
				for i := range 3 {
					if _, err := s.Write(t.Context(), []task.Change{storetest.New(queued("new"))}); err == nil {
						t.Fatalf("write %d did not fail", i)
					} else if i == 0 && !errors.Is(err, fails) && !strings.Contains(err.Error(), fails.Error()) {
						t.Errorf("write %d: the cause is missing in %q", i, err)
					}
					if _, err := s.Get(t.Context(), "old"); err == nil {
						t.Error("a dead store was read")
					}
				}
				f.on.Store(false)

				storetest.Write(t, s)
				storetest.Want(t, s, "old", old)
				storetest.Write(t, s, storetest.New(queued("new")), storetest.New(queued("more")))
				after := open(t, "data", mem.CrashClone(vfs.CrashCloneCfg{}))
				for _, store := range []*Store{s, after} {
					for _, id := range []string{"old", "new", "more"} {
						storetest.Want(t, store, id, queued(id))
					}
				}
			})
		}
	}
}

// TestWrite_Failed_MayHaveTakenEffect: a write returned an error, but the change is on
// disk. The next write, which does not know about it, removes it completely.
func TestWrite_Failed_MayHaveTakenEffect(t *testing.T) {
	mem := vfs.NewMem()
	f := &faults{fails: syscall.EIO, hits: disasters["the log can't be synced"]}
	s := open(t, "data", f.wrap(mem))
	storetest.Write(t, s, storetest.New(queued("t")))
	f.on.Store(true)
	if _, err := s.Write(t.Context(), []task.Change{storetest.Later(storetest.Full("t", task.Failed), task.Queued)}); err == nil {
		t.Fatal("the write did not fail")
	}
	f.on.Store(false)
	storetest.Write(t, s)
	if r, err := s.Get(t.Context(), "t"); err != nil || r == nil || r.State != task.Failed {
		t.Fatalf("this test wants the failed write on disk: %v, %v", r, err)
	}
	// Meanwhile an operator has retried the task. The change describes the last
	// acknowledged state.
	storetest.Write(t, s, storetest.Later(storetest.Full("t", task.Scheduled), task.Queued))
	storetest.Want(t, s, "t", storetest.Full("t", task.Scheduled))
	page, _, err := s.List(t.Context(), task.Query{Limit: 10})
	if err != nil || len(page) != 1 {
		t.Errorf("listed are %d tasks, error %v", len(page), err)
	}
	page, _, err = s.Forgettable(t.Context(), storetest.Epoch.AddDate(1, 0, 0), task.Page{Limit: 10})
	if err != nil || len(page) != 0 {
		t.Errorf("%d may be forgotten, error %v", len(page), err)
	}
}

// TestWrite_ManifestFault_FailsThenRecovers: an error in Pebble's background work ends the instance. Writes
// fail until the disk works again.
func TestWrite_ManifestFault_FailsThenRecovers(t *testing.T) {
	mem := vfs.NewCrashableMem()
	f := &faults{fails: syscall.EIO, hits: func(op errorfs.Op) bool {
		return strings.Contains(op.Path, "MANIFEST") && op.Kind.ReadOrWrite() == errorfs.OpIsWrite
	}}
	s := open(t, "data", f.wrap(mem))
	storetest.Write(t, s, storetest.New(queued("old")))
	in := s.current.Load()
	f.on.Store(true)
	if _, err := in.db.AsyncFlush(); err != nil {
		t.Fatal(err)
	}
	<-in.died
	if _, err := s.Write(t.Context(), []task.Change{storetest.New(queued("new"))}); err == nil {
		t.Error("the write did not fail")
	}
	f.on.Store(false)
	storetest.Write(t, s, storetest.New(queued("new")))
	after := open(t, "data", mem.CrashClone(vfs.CrashCloneCfg{}))
	storetest.Want(t, after, "old", queued("old"))
	storetest.Want(t, after, "new", queued("new"))
}

// TestWrite_NearlyFullDisk_RefusesNewTasksFirst: down to the floor, tasks can still change
// and be deleted. Below it, nothing is written. Both states end when there is enough space.
func TestWrite_NearlyFullDisk_RefusesNewTasksFirst(t *testing.T) {
	mem := vfs.NewMem()
	s := openWith(t, "data", Options{FS: mem, MinFree: 40 << 20, StopFree: 10 << 20})
	free := func(bytes uint64) { mem.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: bytes, TotalBytes: 1 << 40}) }
	large := queued("large")
	large.Payload = make([]byte, 1<<20)
	changes := func(id string) []task.Change {
		return []task.Change{
			storetest.New(queued(id)), storetest.New(large), storetest.Later(storetest.Full("old", task.Running), task.Queued), {Forget: "done"},
		}
	}
	storetest.Write(t, s, storetest.New(queued("old")), storetest.New(storetest.Full("done", task.Succeeded)))
	for _, c := range []struct {
		free         uint64
		small, large task.VerdictCode
		full, fails  bool
	}{
		{free: 40<<20 + 1<<20, large: task.NoRoom}, // there is no room for its record
		{free: 40 << 20, small: task.NoRoom, large: task.NoRoom},
		{free: 40<<20 - 1, small: task.NoRoom, large: task.NoRoom, full: true},
		{free: 10 << 20, small: task.NoRoom, large: task.NoRoom, full: true},
		{free: 640 << 10, small: task.NoRoom, large: task.NoRoom, full: true},
		{free: 640<<10 - 1, full: true, fails: true},
		{free: 50 << 20},
	} {
		free(c.free)
		id := fmt.Sprint("t-", c.free)
		verdicts, err := s.Write(t.Context(), changes(id))
		if (err != nil) != c.fails || (s.Full() != nil) != c.full {
			t.Fatalf("with %d bytes free: error %v, full %v", c.free, err, s.Full())
		}
		if c.fails {
			if !strings.Contains(err.Error(), "has 639 KiB free, so nothing is written: make room") {
				t.Error(err)
			}
			continue
		}
		if verdicts == nil {
			verdicts = make([]task.Verdict, 4)
		}
		for i, want := range []task.VerdictCode{c.small, c.large, task.Stored, task.Stored} {
			if verdicts[i].Code != want {
				t.Errorf("with %d bytes free: change %d has the verdict %+v, want code %d", c.free, i, verdicts[i], want)
			}
		}
		if got, err := s.Get(t.Context(), id); err != nil || (got != nil) != (c.small == task.Stored) {
			t.Errorf("with %d bytes free: the new task is %v, %v", c.free, got, err)
		}
	}
	storetest.Want(t, s, "done", nil)
	storetest.Want(t, s, "old", storetest.Full("old", task.Running))
}

// TestGate_GivenUp_TouchesNothing: changes by an abandoned instance report success, so
// that Pebble does not panic, but have no effect.
func TestGate_GivenUp_TouchesNothing(t *testing.T) {
	mem := vfs.NewMem()
	if err := mem.MkdirAll("data", 0o700); err != nil {
		t.Fatal(err)
	}
	g := newGate(mem, "data", func(err error) { t.Errorf("given up once more: %v", err) })
	f, err := g.Create("data/000001.log", vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	g.shut()
	n, err := f.Write([]byte("x"))
	if n != 1 || err != nil {
		t.Errorf("write: %d, %v", n, err)
	}
	info, err := f.Stat()
	if err != nil || info.Size() != 0 {
		t.Errorf("stat: %v, %v", info, err)
	}
	if err := errors.Join(f.Sync(), f.Close(), g.Remove("data/000001.log"), g.Rename("data/000001.log", "data/000002.log")); err != nil {
		t.Error(err)
	}
	if f, err = g.Create("data/000002.log", vfs.WriteCategoryUnspecified); err != nil {
		t.Fatal(err)
	}
	if _, err = f.Write([]byte("x")); err != nil || f.Close() != nil {
		t.Errorf("write to a new file: %v", err)
	}
	if _, err := g.Open("data/000001.log"); err != errGate {
		t.Errorf("open to read: %v", err)
	}
	if names, err := mem.List("data"); err != nil || len(names) != 1 || names[0] != "000001.log" {
		t.Errorf("the directory has %q, %v", names, err)
	}
}
