package file

import (
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
)

func TestWrite_NearlyFullDisk_RefusesOutputButNotItsEnd(t *testing.T) {
	mem := vfs.NewMem()
	s := openWith(t, "data", Options{FS: mem, MinFree: 40 << 20, StopFree: 10 << 20})
	storetest.Write(t, s, storetest.New(storetest.Noted("a", task.Running)))
	mem.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 30 << 20, TotalBytes: 1 << 40})
	verdicts, err := s.Write(t.Context(), []task.Change{
		storetest.WithNotes(task.Change{NotesOf: "a"}, "items", strings.Repeat("x", 1000)),
		storetest.WithNotes(task.Change{NotesOf: "a"}, "mark", "x"),
		storetest.Later(storetest.Noted("a", task.Succeeded), task.Running),
	})
	if err != nil || len(verdicts) != 3 || verdicts[0].Code != task.NoRoom || verdicts[2].Code != task.Stored {
		t.Fatalf("got %v, %v; want only the first change refused", verdicts, err)
	}
	storetest.WantNotes(t, s, "a", "mark", "x")
}
