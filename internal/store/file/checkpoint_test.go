package file

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
)

// isCheckpoint selects operations on checkpoints.
func isCheckpoint(op errorfs.Op) bool { return strings.Contains(op.Path, checkpointsDir) }

// copies returns the names in the directory of checkpoints.
func copies(t *testing.T, fs vfs.FS) []string {
	t.Helper()
	names, err := fs.List(fs.PathJoin("data", checkpointsDir))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		t.Fatal(err)
	}
	return names
}

func TestCheckpoint_StoreGoesOn_HasThatMoment(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	s := open(t, dir, nil)
	storetest.Write(t, s, storetest.New(queued("a")), storetest.New(queued("b")), storetest.Pause("f"))
	if err := s.current.Load().db.Flush(); err != nil { // to a table, so that the checkpoint links it
		t.Fatal(err)
	}
	storetest.Write(t, s, storetest.New(queued("in the log")))
	copied, err := s.Checkpoint(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	storetest.Write(t, s, storetest.New(queued("later")), task.Change{Forget: "a"}, storetest.Later(storetest.Full("b", task.Failed), task.Queued))
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	storetest.Want(t, open(t, dir, nil), "later", queued("later"))
	info, err := os.Stat(copied)
	if err != nil || !testkit.HasMode(info, 0o700) || !filepath.IsAbs(copied) {
		t.Errorf("%s is %v, %v; want an absolute path, and mode 0700", copied, info.Mode(), err)
	}
	for _, readOnly := range []bool{true, false} {
		c := openWith(t, copied, Options{ReadOnly: readOnly})
		for _, id := range []string{"a", "b", "in the log"} {
			storetest.Want(t, c, id, queued(id))
		}
		storetest.Want(t, c, "later", nil)
		if err := c.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestCheckpoint_DiskFails_LeavesNothing(t *testing.T) {
	for name, hits := range map[string]func(errorfs.Op) bool{
		"nothing can be written": func(op errorfs.Op) bool {
			return op.Kind.ReadOrWrite() == errorfs.OpIsWrite && op.Kind != errorfs.OpRemoveAll
		},
		"no room for bytes": func(op errorfs.Op) bool { return op.Kind == errorfs.OpFileWrite },
		"no name":           func(op errorfs.Op) bool { return op.Kind == errorfs.OpRename },
	} {
		t.Run(name, func(t *testing.T) {
			mem := vfs.NewMem()
			f := &faults{fails: syscall.ENOSPC, hits: func(op errorfs.Op) bool { return isCheckpoint(op) && hits(op) }}
			s := open(t, "data", f.wrap(mem))
			storetest.Write(t, s, storetest.New(queued("a")))
			f.on.Store(true)
			if _, err := s.Checkpoint(t.Context()); !errors.Is(err, syscall.ENOSPC) || !strings.Contains(err.Error(), "make a checkpoint of data") {
				t.Errorf("got %v", err)
			}
			if left := copies(t, mem); len(left) > 0 {
				t.Errorf("%q are left", left)
			}
			storetest.Write(t, s, storetest.New(queued("b")))
			f.on.Store(false)
			if _, err := s.Checkpoint(t.Context()); err != nil {
				t.Errorf("after the disk has recovered: %v", err)
			}
		})
	}
}

// TestCheckpoint_DiskHangs_ReturnsAndLeavesNothing: writes continue while the
// checkpoint hangs.
func TestCheckpoint_DiskHangs_ReturnsAndLeavesNothing(t *testing.T) {
	mem, answer, hung := vfs.NewMem(), make(chan struct{}), make(chan struct{}, 1000)
	fs := errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if isCheckpoint(op) && op.Kind == errorfs.OpFileWrite {
			hung <- struct{}{}
			<-answer
		}
		return nil
	}))
	s := openWith(t, "data", Options{FS: fs, CheckpointLimit: 50 * time.Millisecond})
	if _, err := s.Checkpoint(t.Context()); err == nil || !strings.Contains(err.Error(), "the disk has not finished it within 50ms") {
		t.Errorf("got %v", err)
	}
	<-hung
	storetest.Write(t, s, storetest.New(queued("meanwhile")))
	storetest.Want(t, s, "meanwhile", queued("meanwhile"))
	if _, err := s.Checkpoint(t.Context()); !errors.Is(err, errCheckpointing) {
		t.Errorf("a second one: %v", err)
	}
	close(answer)
	if err := s.Close(); err != nil { // waits for the operations that hung
		t.Fatal(err)
	}
	if left := copies(t, mem); len(left) > 0 {
		t.Errorf("%q are left", left)
	}
}

func TestCheckpoint_CallerLeaves_ReturnsItsError(t *testing.T) {
	s := open(t, "data", vfs.NewMem())
	ctx, cancel := context.WithCancelCause(t.Context())
	left := errors.New("the caller left")
	cancel(left)
	if dir, err := s.Checkpoint(ctx); err != nil && !errors.Is(err, left) {
		t.Errorf("got %q, %v", dir, err)
	}
}

// TestCheckpoint_MoreThanAreKept_RemovesTheOldest: a checkpoint that is being exported
// is kept.
func TestCheckpoint_MoreThanAreKept_RemovesTheOldest(t *testing.T) {
	mem := vfs.NewMem()
	s := openWith(t, "data", Options{FS: mem, Checkpoints: 2})
	var names []string
	one := func() {
		t.Helper()
		for began := time.Now().UTC().Format(checkpointName); began == time.Now().UTC().Format(checkpointName); {
			time.Sleep(time.Millisecond) // so that each has a different name
		}
		dir, err := s.Checkpoint(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		names = append(names, filepath.Base(dir))
	}
	one()
	exported := openWith(t, mem.PathJoin("data", checkpointsDir, names[0]), Options{FS: mem, ReadOnly: true})
	one()
	one()
	if got := s.checkpoints(); len(got) != 3 || got[0] != names[0] {
		t.Errorf("there are %q; want %q, the first since it is open", got, names)
	}
	if err := exported.Close(); err != nil {
		t.Fatal(err)
	}
	one()
	if got := s.checkpoints(); len(got) != 2 || got[0] != names[2] || got[1] != names[3] {
		t.Errorf("there are %q; want %q", got, names[2:])
	}
}

func TestCheckpoint_DiskNearlyFull_IsRefused(t *testing.T) {
	s := openWith(t, t.TempDir(), Options{MinFree: 1 << 62})
	if _, err := s.Checkpoint(t.Context()); err == nil || !strings.Contains(err.Error(), "MiB free; a checkpoint takes") {
		t.Errorf("got %v", err)
	}
}

func TestOpen_UnfinishedCheckpoint_IsRemoved(t *testing.T) {
	mem := vfs.NewMem()
	part := mem.PathJoin("data", checkpointsDir, "20260101T000000.000Z"+unfinished)
	if err := mem.MkdirAll(part, 0o700); err != nil {
		t.Fatal(err)
	}
	open(t, "data", mem)
	if left := copies(t, mem); len(left) > 0 {
		t.Errorf("%q are left", left)
	}
}

// A checkpoint has no tally, so only its tables can show that the end of its log is missing.
func TestCheckpoint_NewestSegmentMissing_IsRefused(t *testing.T) {
	mem := vfs.NewMem()
	s := open(t, "data", mem)
	storetest.Write(t, s, storetest.New(sized("t", minApartBytes)))
	if _, err := s.Checkpoint(t.Context()); err != nil {
		t.Fatal(err)
	}
	dir := mem.PathJoin("data", checkpointsDir, s.checkpoints()[0])
	if err := mem.Remove(mem.PathJoin(dir, "000001.seg")); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(t.Context(), dir, Options{FS: mem, ReadOnly: true}); err == nil || !strings.Contains(err.Error(), "000001.seg") {
		t.Errorf("got %v", err)
	}
}
