package file

import (
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"reparto/internal/store/storetest"
)

func create(t *testing.T, fs vfs.FS) *Filling {
	t.Helper()
	f, err := Create(t.Context(), "data", Options{FS: fs})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	return f
}

func TestCreate_Complete_IsAStore(t *testing.T) {
	mem := vfs.NewMem()
	if err := mem.MkdirAll("data/lost+found", 0o700); err != nil {
		t.Fatal(err)
	}
	f := create(t, mem)
	storetest.Write(t, f, storetest.New(queued("a")))
	if err := f.Complete(); err != nil {
		t.Fatal(err)
	}
	s := open(t, "data", mem)
	storetest.Want(t, s, "a", queued("a"))
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := Create(t.Context(), "data", Options{FS: mem}); err == nil || !strings.Contains(err.Error(), "data is not empty") {
		t.Errorf("a second import: %v", err)
	}
	storetest.Want(t, open(t, "data", mem), "a", queued("a"))
}

// TestCreate_Killed_IsNoStore: neither a balancer nor another import accepts the
// directory.
func TestCreate_Killed_IsNoStore(t *testing.T) {
	mem := vfs.NewCrashableMem()
	f := create(t, mem)
	storetest.Write(t, f, storetest.New(queued("a")))
	killed := mem.CrashClone(vfs.CrashCloneCfg{})
	for name, open := range map[string]func() error{
		"open":   func() error { _, err := Open(t.Context(), "data", Options{FS: killed}); return err },
		"export": func() error { _, err := Open(t.Context(), "data", Options{FS: killed, ReadOnly: true}); return err },
		"import": func() error { _, err := Create(t.Context(), "data", Options{FS: killed}); return err },
	} {
		if err := open(); err == nil || !strings.Contains(err.Error(), "an import that did not finish: remove it") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestCreate_Discard_LeavesNothing(t *testing.T) {
	mem := vfs.NewMem()
	f := create(t, mem)
	storetest.Write(t, f, storetest.New(queued("a")))
	if err := f.Discard(); err != nil {
		t.Fatal(err)
	}
	if left, err := mem.List("data"); err != nil || len(left) > 0 {
		t.Errorf("%q are left, %v", left, err)
	}
}

func TestCreate_FullDisk_LeavesNothing(t *testing.T) {
	mem := vfs.NewMem()
	full := &faults{fails: syscall.ENOSPC, hits: func(op errorfs.Op) bool { return isTable(op) && op.Kind == errorfs.OpCreate }}
	full.on.Store(true)
	if _, err := Create(t.Context(), "data", Options{FS: full.wrap(mem)}); err == nil || !strings.Contains(err.Error(), "the disk is full") {
		t.Errorf("got %v", err)
	}
	if left, err := mem.List("data"); err != nil || len(left) > 0 {
		t.Errorf("%q are left, %v", left, err)
	}
}

// TestOpen_ReadOnly_ChangesNothing reads the directory of a balancer of format 1.
func TestOpen_ReadOnly_ChangesNothing(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata/format-1")); err != nil {
		t.Fatal(err)
	}
	s := openWith(t, dir, Options{ReadOnly: true})
	for _, r := range formatOne() {
		r.PayloadBytes = 0 // records of that format lack it
		storetest.Want(t, s, r.ID, r)
	}
	if _, err := s.Write(t.Context(), nil); err != errReadOnly {
		t.Errorf("write: %v", err)
	}
	if _, err := s.Checkpoint(t.Context()); err != errReadOnly {
		t.Errorf("checkpoint: %v", err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	before, after := files(t, "testdata/format-1"), files(t, dir)
	delete(after, lockFile)
	for name := range before {
		if before[name] != after[name] {
			t.Errorf("%s was changed", name)
		}
		delete(after, name)
	}
	if len(after) > 0 {
		t.Errorf("%d files are new", len(after))
	}
}

func files(t *testing.T, dir string) map[string]string {
	t.Helper()
	all := map[string]string{}
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		content, err := os.ReadFile(dir + "/" + e.Name())
		if err != nil {
			t.Fatal(err)
		}
		all[e.Name()] = string(content)
	}
	return all
}

func TestOpen_ReadOnlyWithoutStore_Fails(t *testing.T) {
	mem := vfs.NewMem()
	if _, err := Open(t.Context(), "data", Options{FS: mem, ReadOnly: true}); err == nil || err.Error() != "there is no directory data" {
		t.Errorf("a missing directory: %v", err)
	}
	if err := mem.MkdirAll("data", 0o700); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(t.Context(), "data", Options{FS: mem, ReadOnly: true}); err == nil || err.Error() != "there is no store in data" {
		t.Errorf("an empty directory: %v", err)
	}
}
