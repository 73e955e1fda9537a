package archive

import (
	"bytes"
	"testing"

	"reparto/internal/core/task"
	"reparto/internal/store/memory"
	"reparto/internal/store/storetest"
)

func TestArchive_TasksWithNotes_KeepThem(t *testing.T) {
	from, imported, copied := memory.New(), memory.New(), memory.New()
	withOutput := storetest.Small("c", task.Failed)
	withOutput.HasOutput = true
	storetest.Write(t, from,
		storetest.WithNotes(storetest.New(storetest.Noted("a", task.Scheduled)), "n1", "one", "n2", "two"),
		storetest.New(storetest.Noted("b", task.Queued)),
		storetest.WithNotes(storetest.New(withOutput), "n1", "other"))
	var file bytes.Buffer
	if _, err := Export(t.Context(), from, &file, func(Counts) {}); err != nil {
		t.Fatal(err)
	}
	if n, err := Import(t.Context(), imported, &file, func(Counts) {}); err != nil || n.Tasks != 3 || n.Settings != 0 {
		t.Fatal(n, err)
	}
	if _, err := Copy(t.Context(), from, copied, func(Counts) {}); err != nil {
		t.Fatal(err)
	}
	for _, s := range []*memory.Store{imported, copied} {
		storetest.WantNotes(t, s, "a", "n1", "one", "n2", "two")
		storetest.WantNotes(t, s, "b")
		storetest.WantNotes(t, s, "c", "n1", "other")
	}
}
