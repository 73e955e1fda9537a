package file

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
)

// formatOne returns the content of testdata/format-1. A balancer of format 1 wrote it,
// with the messages of all attempts inside the records.
func formatOne() []*task.Record {
	long := storetest.Full("long", task.Queued)
	long.Attempts[0].Failure.Message = strings.Repeat("é", 600)
	ended := storetest.Full("long-failed", task.Failed)
	ended.Owner = ""
	ended.Attempts[0].Failure.Message = strings.Repeat("m", 1500)
	ended.Outcome.Failure.Message = strings.Repeat("n", 1500)
	apart := storetest.Full("apart", task.Succeeded)
	apart.Outcome.Result = []byte(strings.Repeat("r", 2*resultInline))
	return []*task.Record{
		storetest.Untyped(long), storetest.Untyped(ended), storetest.Untyped(apart),
		storetest.Small("small", task.Scheduled), storetest.Small("small-failed", task.Failed),
		storetest.Untyped(storetest.Full("running", task.Running)),
	}
}

// TestOpen_OldFormat_IsRead: tasks stored by a balancer of format 1 can be read, continued and
// rewritten in the current format. Deleting them leaves nothing behind.
func TestOpen_OldFormat_IsRead(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	if err := os.CopyFS(dir, os.DirFS("testdata/format-1")); err != nil {
		t.Fatal(err)
	}
	old, err := pebble.Open(dir, &pebble.Options{ReadOnly: true, FormatMajorVersion: pebble.FormatWALSyncChunks})
	if err != nil {
		t.Fatal(err)
	}
	if has, err := storedFormat(old); err != nil || has != 1 {
		t.Fatalf("the directory is of format %d, %v; want 1", has, err)
	}
	if err := old.Close(); err != nil {
		t.Fatal(err)
	}
	s := open(t, dir, nil)
	if has, err := storedFormat(s.current.Load().db); err != nil || has != format {
		t.Errorf("it is of format %d, %v; want %d", has, err, format)
	}
	loaded, next, err := s.Load(t.Context(), task.Page{Limit: 10})
	if err != nil || len(loaded) != 3 || next != "" {
		t.Errorf("loaded %d tasks, next %q, %v", len(loaded), next, err)
	}
	storetest.WantSettings(t, s, *storetest.Pause("held").Setting)
	for range 2 {
		for _, r := range formatOne() {
			r.PayloadBytes = 0 // records of that format lack it
			storetest.Want(t, s, r.ID, r)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		s = open(t, dir, nil)
	}
	long := formatOne()[0]
	long.State = task.Running
	long.Attempts = append(long.Attempts, task.Attempt{Number: 3, WorkerID: "w"})
	c := storetest.Later(long, task.Queued)
	// The dispatcher reports for a task that it has loaded that no earlier attempt has
	// changed. But none of them is stored in the current format yet.
	c.FromAttempt = 0
	storetest.Write(t, s, c)
	storetest.Want(t, s, "long", long)
	var forget []task.Change
	for _, r := range formatOne() {
		forget = append(forget, task.Change{Forget: r.ID})
	}
	storetest.Write(t, s, append(forget, task.Change{Setting: storetest.Pause("held").Setting, Unset: true})...)
	if left := keysOf(t, s); len(left) > 0 {
		t.Errorf("after all is forgotten, there are the keys %q", left)
	}
}

func TestOpen_LogCutAfterAnUpgrade_IsReported(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir, nil)
	db := s.current.Load().db
	if err := errors.Join(db.Set([]byte(numberKey), nil, pebble.NoSync), db.Flush(), s.Close()); err != nil { // as the oldest balancers left it
		t.Fatal(err)
	}
	s = open(t, dir, nil)
	storetest.Write(t, s, storetest.New(queued("lost")))
	if err := errors.Join(s.Close(), os.Truncate(filepath.Join(dir, "000001.seg"), 0)); err != nil {
		t.Fatal(err)
	}
	reports := 0
	if openWith(t, dir, Options{OnDamage: func() { reports++ }}); reports != 1 {
		t.Errorf("it was reported %d times", reports)
	}
}

// testdata/format-4 is of a balancer that was killed. One of its writes is only in Pebble's log.
func TestOpen_FormatFour_ReplaysPebblesLogOnce(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "data")
	if err := os.CopyFS(dir, os.DirFS("testdata/format-4")); err != nil {
		t.Fatal(err)
	}
	logged := storetest.Untyped(sized("logged", 600))
	for start, readOnly := range []bool{true, false, true, false, false} {
		s := openWith(t, dir, Options{ReadOnly: readOnly, OnDamage: func() { t.Error("damage is reported") }})
		storetest.Want(t, s, "flushed", storetest.Untyped(sized("flushed", 600)))
		storetest.Want(t, s, "logged", logged)
		storetest.Want(t, s, "deleted", nil)
		if start == 1 {
			storetest.Write(t, s, task.Change{Forget: "logged"})
			logged = nil
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if logs, _ := filepath.Glob(filepath.Join(dir, "*.log")); len(logs) > 1 {
		t.Errorf("the logs %q are left", logs)
	}
}

// keysOf returns the keys of all tasks and settings.
func keysOf(t *testing.T, s *Store) (keys []string) {
	t.Helper()
	it, err := s.current.Load().db.NewIter(nil)
	if err != nil {
		t.Fatal(err)
	}
	defer it.Close()
	for ok := it.First(); ok; ok = it.Next() {
		if k := string(it.Key()); k != numberKey && k != epochKey && k != versionKey && k != indexedKey && k != groupedKey && k != unlinkedKey && k != "z" && k != uncheckedKey && !strings.HasPrefix(k, segmentPrefix) {
			keys = append(keys, k)
		}
	}
	return keys
}
