package file

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
)

func setFree(mem *vfs.MemFS, bytes int64) {
	mem.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: uint64(bytes), TotalBytes: 1 << 40})
}

func TestWrite_DiskFills_PostponesResultsThenCancellationsButDeletes(t *testing.T) {
	for _, c := range []struct {
		free int64
		want []task.VerdictCode // of two results of 1 MiB, a cancellation and a deletion
	}{
		{66 << 20, []task.VerdictCode{task.Stored, task.Stored, task.Stored, task.Stored}},
		{64 << 20, []task.VerdictCode{task.Stored, task.Postponed, task.Stored, task.Stored}},
		{64<<20 - 1, []task.VerdictCode{task.Postponed, task.Postponed, task.Stored, task.Stored}},
		{2 << 20, []task.VerdictCode{task.Postponed, task.Postponed, task.Postponed, task.Stored}},
	} {
		mem := vfs.NewMem()
		s := open(t, "data", mem)
		outcomes := []*task.Record{storetest.Full("a", task.Succeeded), storetest.Full("b", task.Succeeded), storetest.Full("c", task.Cancelled)}
		outcomes[0].Outcome.Result, outcomes[1].Outcome.Result = make([]byte, 1<<20), make([]byte, 1<<20)
		var changes []task.Change
		for _, r := range outcomes {
			storetest.Write(t, s, storetest.New(queued(r.ID)))
			changes = append(changes, storetest.Later(r, task.Queued))
		}
		storetest.Write(t, s, storetest.New(storetest.Full("done", task.Succeeded)))
		setFree(mem, c.free)
		verdicts, err := s.Write(t.Context(), append(changes, task.Change{Forget: "done"}))
		got := make([]task.VerdictCode, 4)
		for i, v := range verdicts {
			got[i] = v.Code
		}
		if err != nil || !slices.Equal(got, c.want) || errors.Is(s.Full(), task.ErrDiskFull) != (c.free < s.o.StopFree) {
			t.Fatalf("with %d bytes free: got %v, %v and %v; want %v", c.free, got, err, s.Full(), c.want)
		}
		storetest.Want(t, s, "done", nil)
		for i, r := range outcomes {
			if got[i] == task.Postponed {
				r = queued(r.ID)
			}
			storetest.Want(t, s, r.ID, r)
		}
	}
}

func TestWrite_OthersFillTheDisk_GivesUpTheReserve(t *testing.T) {
	mem := vfs.NewMem()
	s := open(t, "data", mem)
	for _, c := range []struct {
		free     int64
		reserved bool
	}{{1 << 30, true}, {maxReserve, true}, {maxReserve - 1, false}, {DefaultMinFree, false}, {1 << 30, true}} {
		setFree(mem, c.free)
		storetest.Write(t, s)
		if _, err := mem.Stat(mem.PathJoin("data", reserveName)); (err == nil) != c.reserved {
			t.Errorf("with %d bytes free: %v; want a reserve: %v", c.free, err, c.reserved)
		}
	}
}

func TestWrite_NoPreallocation_FillsTheReserve(t *testing.T) {
	mem := vfs.NewMem()
	s := open(t, "data", errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFilePreallocate && mem.PathBase(op.Path) == reserveName {
			return syscall.EOPNOTSUPP
		}
		return nil
	})))
	storetest.Write(t, s)
	if info, err := mem.Stat(mem.PathJoin("data", reserveName)); err != nil || info.Size() != maxReserve {
		t.Errorf("the reserve is %+v, %v", info, err)
	}
}

func TestCollector_BelowStopFree_MovesWhatIsInUse(t *testing.T) {
	mem := vfs.NewMem()
	s := sparse(t, mem)
	setFree(mem, s.o.StopFree/2)
	collectNow(t, s)
	if _, kept := s.current.Load().segments.all[1]; kept {
		t.Error("the first segment was not collected")
	}
	wantMembers(t, s, 0, 4, 5, 8)
}

// fillsAt returns a file system on which nothing can be created or grow after n such operations.
func fillsAt(mem *vfs.MemFS, n int64) (fs vfs.FS, left *atomic.Int64) {
	left = new(atomic.Int64)
	left.Store(n)
	grows := []errorfs.OpKind{errorfs.OpCreate, errorfs.OpMkdirAll, errorfs.OpLock, errorfs.OpFileWrite, errorfs.OpFileWriteAt, errorfs.OpFilePreallocate}
	return errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if _, err := mem.Stat(op.Path); err == nil && (op.Kind == errorfs.OpMkdirAll || op.Kind == errorfs.OpLock) {
			return nil
		}
		if slices.Contains(grows, op.Kind) && left.Add(-1) < 0 {
			return syscall.ENOSPC
		}
		return nil
	})), left
}

// The disk fills at each step of the start in turn, and once more while the store recovers.
func TestOpen_AwaitRoom_ServesReadsAndRecovers(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, stored := range [][]string{nil, {"one", "two"}} {
		for n, interim := int64(0), true; interim; n += testkit.Scale[int64](3, 1) {
			t.Run(fmt.Sprintf("%d tasks, step %d", len(stored), n), func(t *testing.T) {
				mem := vfs.NewCrashableMem()
				if stored != nil {
					mem = afterACrash(t)
				}
				fs, left := fillsAt(mem, n)
				interim = false
				s := openWith(t, "data", Options{FS: fs, AwaitRoom: true, Memory: 2 << 20})
				if interim = s.current.Load().interim; !interim {
					return
				}
				for _, room := range []int64{0, n} {
					left.Store(room)
					if _, err := s.Write(t.Context(), nil); !noSpace(err) && (room == 0 || err != nil) {
						t.Fatalf("a write on the full disk: %v", err)
					}
					if page, _, err := s.Load(t.Context(), task.Page{Limit: 10}); s.current.Load().interim && (err != nil || len(page) != len(stored)) {
						t.Fatalf("loaded %d tasks, %v", len(page), err)
					}
				}
				left.Store(1 << 40)
				storetest.Write(t, s, storetest.New(queued("new")))
				after := open(t, "data", mem.CrashClone(vfs.CrashCloneCfg{}))
				for _, id := range append(stored, "new") {
					storetest.Want(t, after, id, queued(id))
				}
			})
		}
	}
}
