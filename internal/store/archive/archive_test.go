package archive

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"reparto/internal/core/task"
	"reparto/internal/store/file"
	"reparto/internal/store/memory"
	"reparto/internal/store/storetest"
)

func silent(Counts) {}

// everyKind returns tasks in every state, and one with a large payload.
func everyKind() (all []*task.Record) {
	for state := task.Scheduled; state <= task.Expired; state++ {
		all = append(all, storetest.Full("full-"+state.String(), state), storetest.Small("small-"+state.String(), state))
	}
	large := storetest.Full("large", task.Succeeded)
	large.Payload = bytes.Repeat([]byte("payload\n"), 1<<19)
	large.PayloadBytes = len(large.Payload)
	large.Outcome.Result = bytes.Repeat([]byte{0xff, 0}, 1<<20)
	large.Metadata = map[string]string{"a": strings.Repeat("m", 70_000), "b": "\xff"}
	attempts := storetest.Full("attempts", task.Failed)
	attempts.Attempts = nil
	for n := range task.MaxAttemptsKept {
		attempts.Attempts = append(attempts.Attempts, task.Attempt{
			Number: n + 1, Token: uint64(n), WorkerID: "w", Principal: "workers", Started: storetest.Epoch, Ended: storetest.Epoch.Add(time.Second),
			Failure: &task.Failure{Reason: "R", Message: strings.Repeat("é", n*4), Retry: true},
		})
	}
	nothing := storetest.Small("nothing", task.Queued)
	nothing.Payload = nil
	for _, r := range append(all, nothing) {
		r.PayloadBytes = len(r.Payload)
	}
	return append(all, large, attempts, nothing)
}

// settings are of a known kind and of an unknown one.
var settings = []task.Setting{
	{Kind: task.PausedFunction, Name: "images.resize"}, {Kind: task.PausedFunction, Name: "sum"}, {Kind: 200, Name: "sum", Body: []byte("\x00/\xff")},
}

func filled(t *testing.T, s storetest.Store, tasks []*task.Record) {
	t.Helper()
	var changes []task.Change
	for i := range settings {
		changes = append(changes, task.Change{Setting: &settings[i]})
	}
	for _, r := range tasks {
		changes = append(changes, storetest.New(r))
	}
	storetest.Write(t, s, changes...)
}

func openFile(t *testing.T) *file.Store {
	t.Helper()
	s, err := file.Open(t.Context(), "data", file.Options{FS: vfs.NewMem()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	return s
}

// exported returns an archive of these tasks.
func exported(t *testing.T, tasks []*task.Record) []byte {
	t.Helper()
	s := memory.New()
	filled(t, s, tasks)
	var out bytes.Buffer
	if _, err := Export(t.Context(), s, &out, silent); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

// TestImport_EveryKindOfTask_ComesBack moves tasks from each kind of store to the
// other.
func TestImport_EveryKindOfTask_ComesBack(t *testing.T) {
	for _, c := range []struct {
		name     string
		from, to storetest.Store
	}{
		{"file to memory", openFile(t), memory.New()},
		{"memory to file", memory.New(), openFile(t)},
	} {
		t.Run(c.name, func(t *testing.T) {
			tasks := everyKind()
			filled(t, c.from, tasks)
			var out bytes.Buffer
			progress := 0
			wrote, err := Export(t.Context(), c.from, &out, func(n Counts) { progress = n.Tasks })
			if err != nil || wrote != (Counts{len(tasks), len(settings), int64(out.Len())}) || progress != len(tasks) {
				t.Fatalf("exported %+v, progress %d, %v; want %d tasks in %d bytes", wrote, progress, err, len(tasks), out.Len())
			}
			read, err := Import(t.Context(), c.to, iotest.HalfReader(&out), func(n Counts) { progress += n.Tasks })
			if err != nil || read != wrote {
				t.Fatalf("imported %+v, %v; want %+v", read, err, wrote)
			}
			for _, r := range tasks {
				storetest.Want(t, c.to, r.ID, r)
			}
			storetest.WantSettings(t, c.to, settings...)
		})
	}
}

func TestCopy_EveryKindOfTask_IsTheSame(t *testing.T) {
	from, to, tasks := openFile(t), memory.New(), everyKind()
	filled(t, from, tasks)
	progress := 0
	n, err := Copy(t.Context(), from, to, func(n Counts) { progress = n.Tasks })
	if err != nil || n.Tasks != len(tasks) || n.Settings != len(settings) || progress != len(tasks) || n.Bytes == 0 {
		t.Fatalf("copied %+v, progress %d, %v; want %d tasks", n, progress, err, len(tasks))
	}
	for _, r := range tasks {
		storetest.Want(t, to, r.ID, r)
	}
	storetest.WantSettings(t, to, settings...)
	if _, err := Copy(t.Context(), from, to, silent); err == nil {
		t.Error("a store that has these tasks already was copied to without an error")
	}
}

func TestImport_AnyByteCutOrChanged_IsRefused(t *testing.T) {
	whole := exported(t, []*task.Record{storetest.Full("a", task.Queued), storetest.Full("b", task.Failed)})
	refused := func(what string, archive []byte) {
		t.Helper()
		_, err := Import(t.Context(), memory.New(), bytes.NewReader(archive), silent)
		if err == nil {
			t.Fatalf("%s: it was imported", what)
		}
		if _, is := errors.AsType[*DamagedError](err); !is && !strings.Contains(err.Error(), "archive") {
			t.Fatalf("%s: %v", what, err)
		}
	}
	for n := range whole {
		refused(fmt.Sprintf("cut at byte %d", n), whole[:n])
		for _, bit := range []byte{1, 0x80} {
			changed := bytes.Clone(whole)
			changed[n] ^= bit
			refused(fmt.Sprintf("byte %d changed by %x", n, bit), changed)
		}
	}
	refused("more after the end", append(bytes.Clone(whole), '\n'))
	refused("twice", append(bytes.Clone(whole), whole...))
}

// TestImport_EntryMissing_IsRefused: each entry is intact, but one is missing between
// them.
func TestImport_EntryMissing_IsRefused(t *testing.T) {
	one := exported(t, []*task.Record{storetest.Full("a", task.Queued)})
	both := exported(t, []*task.Record{storetest.Full("b", task.Queued), storetest.Full("a", task.Queued)})
	end := len(one) - 10 // kind, length and two sums
	missing := append(bytes.Clone(both[:end]), both[len(both)-10:]...)
	if len(missing) != len(one) {
		t.Fatalf("cut to %d bytes, want %d", len(missing), len(one))
	}
	_, err := Import(t.Context(), memory.New(), bytes.NewReader(missing), silent)
	if damaged, is := errors.AsType[*DamagedError](err); !is || damaged.Offset != int64(end) {
		t.Errorf("got %v, want damage at byte %d", err, end)
	}
}

func TestImport_OtherInput_SaysWhatIsWrong(t *testing.T) {
	failed := errors.New("the disk is gone")
	whole := exported(t, nil)
	for _, c := range []struct {
		name  string
		input io.Reader
		want  string
	}{
		{"nothing", strings.NewReader(""), "this is no archive"},
		{"gzip", strings.NewReader("\x1f\x8b\x08\x00 and more than a line"), "if it was compressed, decompress it"},
		{"a later version", strings.NewReader("reparto-archive 4\n"), "has version 4, and this program reads up to 3: use a newer one"},
		{"a cut header", strings.NewReader("reparto-archive 2"), "this is no archive"},
		{"a cut archive", bytes.NewReader(whole[:len(whole)-3]), "the archive is cut: it ends within the entry at byte"},
		{"a reader that fails", io.MultiReader(bytes.NewReader(whole[:30]), iotest.ErrReader(failed)), "read the archive: the disk is gone"},
	} {
		_, err := Import(t.Context(), memory.New(), c.input, silent)
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.name, err, c.want)
		}
	}
}

// refusing is a store that refuses one task.
type refusing struct{ id string }

func (s refusing) Write(_ context.Context, changes []task.Change) ([]task.Verdict, error) {
	verdicts := make([]task.Verdict, len(changes))
	for i, c := range changes {
		if c.Key() == s.id {
			verdicts[i] = task.Verdict{Code: task.Refused, Reason: "too large"}
		}
	}
	return verdicts, nil
}

func TestImport_StoreRefusesTask_Fails(t *testing.T) {
	archive := exported(t, []*task.Record{storetest.Full("a", task.Queued), storetest.Full("b", task.Queued)})
	_, err := Import(t.Context(), refusing{"b"}, bytes.NewReader(archive), silent)
	if err == nil || !strings.Contains(err.Error(), "the store refuses b: too large") {
		t.Errorf("got %v", err)
	}
}

// full is a disk with space for room bytes.
type full struct{ room int }

func (w *full) Write(p []byte) (int, error) {
	if w.room -= len(p); w.room < 0 {
		return 0, errors.New("no space")
	}
	return len(p), nil
}

func TestExport_WriterFails_Fails(t *testing.T) {
	s := memory.New()
	filled(t, s, everyKind())
	for _, room := range []int{0, 1 << 20} {
		if _, err := Export(t.Context(), s, &full{room}, silent); err == nil || err.Error() != "no space" {
			t.Errorf("with room for %d bytes: %v", room, err)
		}
	}
}

// TestImport_VersionOne_IsRead: testdata contains an archive of the first version,
// which all later versions must be able to read.
func TestImport_VersionOne_IsRead(t *testing.T) {
	archive, err := os.ReadFile(filepath.Join("testdata", "version-1"))
	if err != nil {
		t.Fatal(err)
	}
	s := memory.New()
	if _, err := Import(t.Context(), s, bytes.NewReader(archive), silent); err != nil {
		t.Fatal(err)
	}
	for _, r := range versionOne() {
		storetest.Want(t, s, r.ID, r)
	}
	storetest.WantSettings(t, s, settings[:2]...)
}

func versionOne() []*task.Record {
	small := storetest.Small("small", task.Succeeded)
	small.PayloadBytes = len(small.Payload)
	return []*task.Record{storetest.Untyped(storetest.Full("queued", task.Queued)), storetest.Untyped(storetest.Full("failed", task.Failed)), small}
}

func TestCopy_Marks_TakesStartsAndNoOrphans(t *testing.T) {
	from := memory.New()
	storetest.Write(t, from, task.Change{Setting: (&task.Orphan{TaskID: "t"}).Mark()})
	for i := range listPage + 1 {
		storetest.Write(t, from, task.Change{Setting: task.StartOf(&task.Task{Function: "f", Key: fmt.Sprint(i)}, time.Now(), 1)})
	}
	if n, err := Copy(t.Context(), from, memory.New(), silent); err != nil || n.Settings != listPage+1 {
		t.Errorf("got %+v, %v", n, err)
	}
}

func TestCopy_BlobTag_StaysWithTheOriginal(t *testing.T) {
	from, to := memory.New(), memory.New()
	storetest.Write(t, from, task.Change{Setting: &task.Setting{Kind: task.BlobTag, Name: "key", Body: []byte("tag")}})
	if _, err := Copy(t.Context(), from, to, func(Counts) {}); err != nil {
		t.Fatal(err)
	}
	if settings, err := to.Settings(t.Context()); len(settings) != 0 || err != nil {
		t.Errorf("the copy has %v; error %v", settings, err)
	}
}
