package file

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"reparto/internal/store/storetest"
)

func isTable(op errorfs.Op) bool { return strings.HasSuffix(op.Path, ".sst") }

// afterACrash returns the file system of a balancer that was killed while two tasks
// were only in its log.
func afterACrash(t *testing.T) *vfs.MemFS {
	t.Helper()
	mem := vfs.NewCrashableMem()
	s := open(t, "data", mem)
	storetest.Write(t, s, storetest.New(queued("one")))
	storetest.Write(t, s, storetest.New(queued("two")))
	return mem.CrashClone(vfs.CrashCloneCfg{})
}

// TestOpen_FullDisk_Fails: a write that fails while the store is opened is an error and
// is not repeated endlessly. No data is lost.
func TestOpen_FullDisk_Fails(t *testing.T) {
	t.Parallel()
	isWrite := func(op errorfs.Op) bool { return op.Kind.ReadOrWrite() == errorfs.OpIsWrite }
	for name, hits := range map[string]func(errorfs.Op) bool{
		"nothing can be written":        isWrite,
		"tables can't be created":       func(op errorfs.Op) bool { return isTable(op) && op.Kind == errorfs.OpCreate },
		"tables can't be written":       func(op errorfs.Op) bool { return isTable(op) && op.Kind == errorfs.OpFileWrite },
		"Pebble's log can't be created": func(op errorfs.Op) bool { return has(op.Path, ".log") && op.Kind == errorfs.OpCreate },
		"the manifest can't be written": func(op errorfs.Op) bool { return strings.Contains(op.Path, "MANIFEST") && isWrite(op) },
		"files have no room for bytes":  func(op errorfs.Op) bool { return op.Kind == errorfs.OpFileWrite },
	} {
		for _, full := range []error{syscall.ENOSPC, syscall.EDQUOT} {
			t.Run(name+": "+full.Error(), func(t *testing.T) {
				mem := afterACrash(t)
				f := &faults{fails: full, hits: hits}
				f.on.Store(true)
				s, err := Open(t.Context(), "data", Options{FS: f.wrap(mem)})
				if err == nil {
					_ = s.Close()
					t.Fatal("it was opened")
				}
				if !errors.Is(err, full) {
					t.Errorf("the cause is missing in %q", err)
				}
				if !strings.Contains(err.Error(), "data directory data") {
					t.Errorf("got %v", err)
				}
				again := open(t, "data", mem)
				storetest.Want(t, again, "one", queued("one"))
				storetest.Want(t, again, "two", queued("two"))
			})
		}
	}
}

// TestOpen_ContextEnds_Returns: Open returns even during a flush that is slow or keeps
// failing.
func TestOpen_ContextEnds_Returns(t *testing.T) {
	mem := afterACrash(t)
	stopped := errors.New("asked to stop")
	ctx, cancel := context.WithCancelCause(t.Context())
	fs := errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if isTable(op) {
			cancel(stopped)
		}
		return nil
	}))
	if s, err := Open(ctx, "data", Options{FS: fs}); !errors.Is(err, stopped) {
		if err == nil {
			_ = s.Close()
		}
		t.Errorf("got %v", err)
	}
	storetest.Want(t, open(t, "data", mem), "one", queued("one"))
}

// TestFlush_Fails_IsTriedOnceASecond: without the gate, Pebble would repeat a failed
// flush at once and keep a processor busy. Reads continue meanwhile.
func TestFlush_Fails_IsTriedOnceASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tries atomic.Int64
		var once sync.Once
		failed := make(chan struct{})
		f := &faults{fails: syscall.ENOSPC, hits: func(op errorfs.Op) bool {
			if isTable(op) && op.Kind == errorfs.OpCreate {
				tries.Add(1)
				once.Do(func() { close(failed) })
				return true
			}
			return false
		}}
		s, err := Open(t.Context(), "data", Options{FS: f.wrap(vfs.NewMem())})
		if err != nil {
			t.Fatal(err)
		}
		storetest.Write(t, s, storetest.New(queued("t")))
		f.on.Store(true)
		if _, err := s.current.Load().db.AsyncFlush(); err != nil {
			t.Fatal(err)
		}
		<-failed
		time.Sleep(10 * time.Second)
		if n := tries.Load(); n < 5 || n > 11 {
			t.Errorf("%d attempts in 10 s", n)
		}
		storetest.Want(t, s, "t", queued("t"))
		f.on.Store(false)
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
}
