package storetest

import (
	"reflect"

	"reparto/internal/core/task"
)

// blobs: a payload and a result in the blob store are known after a restart and after later
// changes.
func blobs(t T, b Backend) {
	payload := &task.Blob{Key: "2026-11-23/t/x", Size: 5 << 30, SHA256: [32]byte{1, 31: 2}}
	result := &task.Blob{Key: "2026-11-23/t/y", Size: 1, SHA256: [32]byte{3}}
	waiting, done := Small("waiting", task.Queued), Small("done", task.Succeeded)
	for _, r := range []*task.Record{waiting, done} {
		r.Payload, r.Blob = nil, payload
	}
	done.Outcome.Result, done.Outcome.Blob = nil, result
	before := Small("done", task.Queued)
	before.Payload, before.Blob = nil, payload
	Write(t, b, New(waiting), New(before))
	Write(t, b, Later(done, task.Queued), Later(waiting, task.Queued))
	if b.Reopen != nil {
		b.Store = b.Reopen()
	}
	for _, want := range []*task.Record{waiting, done} {
		got, err := b.Get(t.Context(), want.ID)
		if err != nil || got == nil {
			t.Fatalf("get %s: %v, %v", want.ID, got, err)
		}
		if !reflect.DeepEqual(got.Blob, payload) || !reflect.DeepEqual(got.Outcome.Blob, want.Outcome.Blob) {
			t.Errorf("%s has the payload %+v and the result %+v", want.ID, got.Blob, got.Outcome.Blob)
		}
	}
	page, _, err := b.Load(t.Context(), task.Page{Limit: 10})
	if err != nil || len(page) != 1 || !reflect.DeepEqual(page[0].Blob, payload) {
		t.Errorf("load: %+v, %v", page, err)
	}
}
