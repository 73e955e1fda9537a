package payloads

import (
	"crypto/sha256"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"reparto/internal/blob"
	"reparto/internal/blob/blobtest"
	"reparto/internal/core/task"
)

const otherTag = "OTHERTAG"

func tasksLeft(t *testing.T, p *Payloads) (ids []string) {
	t.Helper()
	for e, err := range p.List(t.Context(), "", 0) {
		if err != nil {
			t.Fatal(err)
		}
		ids = append(ids, e.TaskID)
	}
	return slices.Sorted(slices.Values(ids))
}

func smallUpload(id string) Request {
	digest := sha256.Sum256([]byte("content"))
	return Request{TaskID: id, Object: blob.Object{Size: 7, SHA256: digest}}
}

func TestCollect_ObjectsOfSeveralStores_DeletesOnlyItsOwn(t *testing.T) {
	for name, c := range map[string]struct {
		options CollectOptions
		foreign int64
		left    []string
	}{
		"new":     {foreign: 3, left: []string{"imported", "other", "recent", "unknown", "untagged"}},
		"foreign": {options: CollectOptions{Foreign: true}, left: []string{"imported", "recent"}},
	} {
		p := open(t, "imported")
		day := time.Now().Add(-26 * time.Hour)
		tags := map[string]string{
			"own": memoryTag, "other": otherTag, "imported": otherTag, "unknown": unknownTag, "untagged": "",
		}
		for id, tag := range tags {
			blobtest.Store(t.Context(), t, p.store, newKey(day, id, "", tag), "content")
		}
		blobtest.Store(t.Context(), t, p.store, newKey(time.Now(), "recent", "", otherTag), "content")

		got, err := p.Collect(t.Context(), c.options)

		if left := tasksLeft(t, p); err != nil || !slices.Equal(left, c.left) {
			t.Errorf("%s: %q are left, want %q; error %v", name, left, c.left, err)
		}
		if got.Foreign != c.foreign || got.ForeignBytes != 7*c.foreign || got.Kept != int64(len(c.left)) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestCollect_UnfinishedUploadOfAnotherStore_GoesOnlyOnRequest(t *testing.T) {
	for _, tag := range []string{otherTag, ""} {
		p := open(t)
		key := newKey(time.Now().Add(-26*time.Hour), "begun", "", tag)
		o := blob.Object{Key: key, Size: blob.PartSize + 1, Parts: [][32]byte{{}, sha256.Sum256([]byte("x"))}}
		up, err := p.store.Upload(t.Context(), o, "", time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		blobtest.Put(t.Context(), t, up.Parts[1], strings.NewReader("x"), 1)
		for deleted, foreign := range []bool{false, true} {
			if c, err := p.Collect(t.Context(), CollectOptions{Foreign: foreign}); err != nil || c.Deleted != int64(deleted) {
				t.Errorf("tag %q, foreign %t: %+v, %v", tag, foreign, c, err)
			}
		}
	}
}

func TestUpload_ForeignObjects_CountAgainstNoQuota(t *testing.T) {
	for tag, want := range map[string]error{otherTag: nil, memoryTag: ErrTooMuch} {
		p := open(t, "t")
		blobtest.Store(t.Context(), t, p.store, newKey(time.Now().Add(-time.Hour), "t", "", tag), "content")
		if _, err := p.Collect(t.Context(), CollectOptions{}); err != nil {
			t.Fatal(err)
		}
		r := smallUpload("next")
		r.Limit = 10
		if _, _, err := p.Upload(t.Context(), r); !errors.Is(err, want) {
			t.Errorf("beside an object of %s: %v, want %v", tag, err, want)
		}
	}
}

func TestUpload_ReferenceWithAForgedTag_IsRefused(t *testing.T) {
	p := open(t)
	for tag, want := range map[string]error{memoryTag: nil, otherTag: ErrMissing, unknownTag: ErrMissing, "": ErrMissing} {
		r := smallUpload("t")
		r.Again = &task.Upload{Blob: task.Blob{Key: newKey(time.Now(), "t", "", tag)}}
		if _, _, err := p.Upload(t.Context(), r); !errors.Is(err, want) {
			t.Errorf("%q: %v, want %v", tag, err, want)
		}
	}
}
