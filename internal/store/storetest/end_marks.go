package storetest

import (
	"slices"

	"reparto/internal/core/task"
)

// endMarks: outcomes may share a mark, which is read by range until it is deleted.
func endMarks(t T, b Backend) {
	Write(t, b, New(withCallback("a", task.Queued)), New(Small("b", task.Queued)))
	first, second := ending("a", task.Queued, task.Succeeded, "1"), Later(Small("b", task.Failed), task.Queued)
	first.EndMarks, second.EndMarks = []string{"own", "shared"}, []string{"shared"}
	Write(t, b, first, second, task.Change{Setting: &task.Setting{Kind: task.EndMark, Name: "alone"}})
	if b.Reopen != nil {
		b.Store = b.Reopen()
	}
	wantEndMarks(t, b, "alone", "own", "shared")
	if all, err := b.Settings(t.Context()); err != nil || len(all) != 0 {
		t.Errorf("the marks are among the settings: %v, %v", all, err)
	}
	Write(t, b, task.Change{Setting: &task.Setting{Kind: task.EndMark, Name: "own"}, Unset: true})
	wantEndMarks(t, b, "alone", "shared")
}

func wantEndMarks(t T, b Backend, want ...string) {
	t.Helper()
	page, err := b.ReadSettings(t.Context(), task.SettingRange{Kind: task.EndMark, Limit: 10})
	var names []string
	for _, mark := range page {
		names = append(names, mark.Name)
	}
	if err != nil || !slices.Equal(names, want) {
		t.Errorf("marks: %q, %v; want %q", names, err, want)
	}
}
