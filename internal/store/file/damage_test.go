package file

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"reparto/internal/core/task"
	"reparto/internal/store/segment"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
)

// filled returns the file system of a balancer that was killed. Its tables have the
// tasks t-0000 to t-0199. Segment 1 has the payload of one more task, and segment 2 the only
// copy of the task "last".
func filled(t *testing.T) *vfs.MemFS {
	t.Helper()
	mem := vfs.NewCrashableMem()
	s := open(t, "data", mem)
	storetest.Write(t, s, storetest.New(sized("in a segment", minApartBytes)))
	noise := rand.NewChaCha8([32]byte{})
	for part := range 2 {
		var changes []task.Change
		for i := range 100 {
			r := storetest.Small(fmt.Sprintf("t-%04d", part*100+i), task.Queued)
			r.Payload = make([]byte, bodyInline/2)
			_, _ = noise.Read(r.Payload) // never fails
			changes = append(changes, storetest.New(r))
		}
		storetest.Write(t, s, changes...)
		if err := s.current.Load().db.Flush(); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s = open(t, "data", mem)
	storetest.Write(t, s, storetest.New(queued("last")))
	return mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(1, 1))})
}

// has reports whether name begins or ends with part.
func has(name, part string) bool {
	return strings.HasPrefix(name, part) || strings.HasSuffix(name, part)
}

// change replaces the content of all files in the data directory with names that begin
// or end with part. It removes them if damage returns nil.
func change(t *testing.T, fs vfs.FS, part string, damage func([]byte) []byte) {
	t.Helper()
	names, err := fs.List("data")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		if !has(name, part) {
			continue
		}
		path := fs.PathJoin("data", name)
		f, err := fs.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		content, err := io.ReadAll(f)
		if err = errors.Join(err, f.Close(), fs.Remove(path)); err != nil {
			t.Fatal(err)
		}
		if content = damage(content); content == nil {
			continue
		}
		if f, err = fs.Create(path, vfs.WriteCategoryUnspecified); err != nil {
			t.Fatal(err)
		}
		_, err = f.Write(content)
		if err = errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
	}
}

func removed([]byte) []byte { return nil }

func emptied([]byte) []byte { return []byte{} }

func halved(b []byte) []byte { return b[:len(b)/2] }

// flipped returns b with one bit in the middle changed.
func flipped(b []byte) []byte { return flip(b, len(b)/2) }

// cut keeps only a part of the first entry of a segment.
func cut(b []byte) []byte { return b[:min(len(b), 60)] }

func flippedEarly(b []byte) []byte { return flip(b, 60) }

func flip(b []byte, at int) []byte {
	if at < len(b) {
		b[at] ^= 1
	}
	return b
}

// TestOpen_DamagedFile_RefusedOrReported: this is what docs/operate/storage.md promises for
// each kind of file. If Open refuses the directory, it deletes nothing.
func TestOpen_DamagedFile_RefusedOrReported(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	const refused, reported, mended = "refused", "reported", "mended"
	for _, c := range []struct {
		file   string
		damage func([]byte) []byte
		name   string
		want   string
	}{
		{"marker.manifest.", removed, "removed", refused},
		{"marker.format-version.", removed, "removed", refused},
		{"MANIFEST-", removed, "removed", refused},
		{"MANIFEST-", emptied, "emptied", refused},
		{"MANIFEST-", halved, "halved", refused},
		{"MANIFEST-", flipped, "flipped", refused},
		{".sst", removed, "removed", refused},
		{".sst", halved, "halved", refused},
		{".sst", emptied, "emptied", refused},
		{"000001.seg", removed, "removed", refused},
		{"000001.seg", cut, "cut", refused},
		{"000001.seg", emptied, "emptied", refused},
		{"000002.seg", removed, "removed", reported},
		{"000002.seg", emptied, "emptied", reported},
		{"000002.seg", cut, "cut", reported},
		{"000002.seg", flippedEarly, "flipped", reported},
		{".log", removed, "removed", mended},
		{"OPTIONS-", removed, "removed", mended},
		{"OPTIONS-", emptied, "emptied", mended},
		{"LOCK", removed, "removed", mended},
		{tallyName, removed, "removed", mended},
		{tallyName, halved, "halved", mended},
	} {
		t.Run(c.file+" "+c.name, func(t *testing.T) {
			mem := filled(t)
			change(t, mem, c.file, c.damage)
			before, err := mem.List("data")
			if err != nil {
				t.Fatal(err)
			}
			var reports atomic.Int64
			var log strings.Builder
			s, err := Open(t.Context(), "data", Options{FS: mem, OnDamage: func() { reports.Add(1) }, Log: slog.New(slog.NewTextHandler(&log, nil))})
			if err != nil {
				if c.want != refused {
					t.Fatal(err)
				}
				if !strings.Contains(err.Error(), restore) {
					t.Errorf("it does not say what to do: %v", err)
				}
				if has(c.file, segment.Suffix) { // Pebble may have merged tables; see TestOpen_MissingSegment_CanBePutBack
					return
				}
				for _, name := range before {
					if _, err := mem.Stat("data/" + name); err != nil && has(name, ".sst") {
						t.Errorf("%s was deleted", name)
					}
				}
				return
			}
			defer s.Close()
			if c.want == refused {
				t.Fatal("it was opened")
			}
			if n := reports.Load(); (n > 0) != (c.want == reported) || strings.Contains(log.String(), "acknowledged writes are lost") != (n > 0) {
				t.Errorf("reported %d times: %s", n, log.String())
			}
			if r, err := s.Get(t.Context(), "t-0150"); err != nil || r == nil {
				t.Errorf("what was in a table: %v, %v", r, err)
			}
			if r, err := s.Get(t.Context(), "last"); err != nil || (r == nil) != (c.want == reported) {
				t.Errorf("what was in the log: %v, %v", r, err)
			}
			storetest.Write(t, s, storetest.New(queued("next")))
		})
	}
}

func TestOpen_MissingSegment_CanBePutBack(t *testing.T) {
	mem, name := vfs.NewMem(), "data/"+segment.Name(2)
	if err := errors.Join(sparse(t, mem).Close(), mem.Rename(name, "away")); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(t.Context(), "data", Options{FS: mem}); err == nil || !strings.Contains(err.Error(), name) {
		t.Fatalf("without %s: %v", name, err)
	}
	if err := mem.Rename("away", name); err != nil {
		t.Fatal(err)
	}
	wantMembers(t, segmented(t, mem), 0, 4, 5, 8)
}

// TestRead_DamagedBlock_IsReported: the reader gets an error, and the operator a
// report.
func TestRead_DamagedBlock_IsReported(t *testing.T) {
	mem := filled(t)
	change(t, mem, ".sst", func(b []byte) []byte {
		if len(b) < 10<<10 { // this table has only the format and the epoch
			return b
		}
		return flipped(b)
	})
	var reports atomic.Int64
	s := openWith(t, "data", Options{FS: mem, OnDamage: func() { reports.Add(1) }})
	failed := 0
	for i := range 200 {
		if r, err := s.Get(t.Context(), fmt.Sprintf("t-%04d", i)); err != nil {
			failed++
		} else if r == nil {
			t.Errorf("task %d is missing without an error", i)
		}
	}
	if failed == 0 || failed == 200 || reports.Load() == 0 {
		t.Errorf("%d of 200 reads failed, %d were reported", failed, reports.Load())
	}
	storetest.Write(t, s, storetest.New(queued("next")))
}

// TestWrite_MissingFiles_Fails: writes fail until the files are back, and the error
// names them.
func TestWrite_MissingFiles_Fails(t *testing.T) {
	for _, part := range []string{"marker.manifest.", ".seg", "MANIFEST-"} { // no table, because a compaction may remove it
		t.Run(part, func(t *testing.T) {
			mem := filled(t)
			s := open(t, "data", mem)
			var name string
			names, err := mem.List("data")
			if err != nil {
				t.Fatal(err)
			}
			for _, n := range names {
				if has(n, part) && n > name {
					name = n
				}
			}
			if err := mem.Rename("data/"+name, "away"); err != nil {
				t.Fatal(err)
			}
			for range 2 {
				if _, err := s.Write(t.Context(), nil); err == nil || !strings.Contains(err.Error(), "are missing: "+name) {
					t.Fatalf("without %s: %v", name, err)
				}
			}
			if err := mem.Rename("away", "data/"+name); err != nil {
				t.Fatal(err)
			}
			storetest.Write(t, s)
			storetest.Want(t, s, "last", queued("last"))
		})
	}
}
