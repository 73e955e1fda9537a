package commands

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"reparto/internal/core/task"
	"reparto/internal/store/file"
	"reparto/internal/store/storetest"
)

// stores runs a subcommand of "client store".
func stores(t *testing.T, stdin string, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	var out, errs bytes.Buffer
	code = Run(t.Context(), append([]string{"store"}, args...), strings.NewReader(stdin), &out, &errs)
	return code, out.String(), errs.String()
}

func openStore(t *testing.T, dir string) *file.Store {
	t.Helper()
	s, err := file.Open(t.Context(), dir, file.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	return s
}

func TestStore_ExportThenImport_IsTheSame(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	s := openStore(t, dir)
	want := storetest.Full("a", task.Running)
	storetest.Write(t, s, storetest.New(want), storetest.Pause("f"))
	code, _, errs := stores(t, "", "export", dir)
	if code != 1 || !strings.Contains(errs, "a balancer uses "+dir+": export a checkpoint") {
		t.Errorf("an export of a store in use: exit code %d, %s", code, errs)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	code, exported, errs := stores(t, "", "export", "file:"+dir)
	if code != 0 || !strings.HasPrefix(errs, "exported 1 tasks and 1 settings, ") {
		t.Fatalf("export: exit code %d, %s", code, errs)
	}
	restored := filepath.Join(t.TempDir(), "restored")
	code, _, errs = stores(t, exported, "import", restored)
	if code != 0 || !strings.HasPrefix(errs, "imported 1 tasks and 1 settings, ") {
		t.Fatalf("import: exit code %d, %s", code, errs)
	}
	if code, _, errs := stores(t, exported, "import", restored); code != 1 || !strings.Contains(errs, restored+" is not empty") {
		t.Errorf("a second import: exit code %d, %s", code, errs)
	}
	storetest.Want(t, openStore(t, restored), "a", want)
}

func TestStore_ImportOfCutExport_LeavesNothing(t *testing.T) {
	dir, target := t.TempDir(), t.TempDir()
	s := openStore(t, dir)
	storetest.Write(t, s, storetest.New(storetest.Full("a", task.Running)))
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	_, exported, _ := stores(t, "", "export", dir)
	code, _, errs := stores(t, exported[:len(exported)-1], "import", target)
	if code != 1 || !strings.Contains(errs, "the archive is cut") {
		t.Errorf("exit code %d, %s", code, errs)
	}
	if left, err := os.ReadDir(target); err != nil || len(left) > 0 {
		t.Errorf("%v are left, %v", left, err)
	}
}

func TestStore_WrongDirectory_SaysSo(t *testing.T) {
	for _, c := range []struct {
		dir, want string
		code      int
	}{
		{"memory:", "give a directory", 2},
		{"file:", "give a directory", 2},
		{filepath.Join(t.TempDir(), "missing"), "there is no directory", 1},
		{t.TempDir(), "there is no store in", 1},
	} {
		if code, _, errs := stores(t, "", "export", c.dir); code != c.code || !strings.Contains(errs, c.want) {
			t.Errorf("%s: exit code %d, %s", c.dir, code, errs)
		}
	}
}

func TestStore_URLForADirectory_IsRefusedWithoutItsPassword(t *testing.T) {
	if code, _, errs := stores(t, "", "export", "POSTGRES://me:secret@host/db"); code != 2 || !strings.Contains(errs, "give a directory") || strings.Contains(errs, "secret") {
		t.Errorf("exit code %d: %s", code, errs)
	}
}

func TestStore_CheckpointOfMemory_IsRefused(t *testing.T) {
	b := startBalancer(t, nil)
	code, out, errs := stores(t, "", "checkpoint", "--balancer", b.address)
	if code != 1 || out != "" || !strings.Contains(errs, "durable tasks are in memory") {
		t.Errorf("exit code %d, %s%s", code, out, errs)
	}
}
