package storetest

import "reparto/internal/core/task"

// keys: the key of a task is known after a restart, to all reads.
func keys(t T, b Backend) {
	waiting, before, done := Small("waiting", task.Queued), Small("done", task.Queued), Small("done", task.Succeeded)
	waiting.Key, before.Key, done.Key = "señal", "señal", "señal"
	Write(t, b, New(waiting), New(before))
	Write(t, b, Later(done, task.Queued), Later(waiting, task.Queued))
	if b.Reopen != nil {
		b.Store = b.Reopen()
	}
	if got, err := b.Get(t.Context(), "done"); err != nil || got == nil || got.Key != "señal" {
		t.Errorf("get: %+v, %v", got, err)
	}
	page, _, err := b.Load(t.Context(), task.Page{Limit: 10})
	if err != nil || len(page) != 1 || page[0].Key != "señal" {
		t.Errorf("load: %+v, %v", page, err)
	}
	page, _, err = b.List(t.Context(), task.Query{Limit: 10})
	if err != nil || len(page) != 2 || page[0].Key != "señal" || page[1].Key != "señal" {
		t.Errorf("list: %+v, %v", page, err)
	}
}
