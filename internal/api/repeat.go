package api

import (
	"context"
	"crypto/sha256"
	"errors"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// The fingerprint of a task depends on whether its payload came with it or as an upload, and
// stored fingerprints can't change. So a task that conflicts with another is tried again with
// the fingerprint of the other form. Either one identifies the content: if the other task has
// gone meanwhile, this one may be stored with it.

// mayRepeat reports whether a task that got err may be the repeat of one in the other form.
func (s *Tasks) mayRepeat(t *task.Task, err error) bool {
	return err != nil && s.opt.Payloads != nil && t.OwnID && errors.Is(err, dispatch.ErrIDConflict) &&
		(t.Blob == nil || t.Blob.Size <= int64(s.limits.MaxPayload))
}

// asUpload gives a task that has its payload the fingerprint that it would have as an upload.
func asUpload(t *task.Task) {
	other := *t
	other.Payload, other.Blob = nil, &task.Blob{SHA256: sha256.Sum256(t.Payload)}
	t.Fingerprint = other.Content()
}

// asOtherForm gives a task the fingerprint of its other form. For an upload, it reads the blob
// store.
func (s *Tasks) asOtherForm(ctx context.Context, t *task.Task) (err error) {
	if t.Blob == nil {
		asUpload(t)
		return nil
	}
	other := *t
	if other.Payload, err = s.blobs.copied(ctx, t.Blob); err != nil {
		return err
	}
	other.Blob = nil
	t.Fingerprint = other.Content()
	return nil
}

// enqueue is Backend.Enqueue that also recognizes repeats in the other form.
func (s *Tasks) enqueue(ctx context.Context, batch []dispatch.Enqueuing) {
	s.backend.Enqueue(ctx, batch)
	var again []dispatch.Enqueuing
	var places []int
	for i := range batch {
		if b := &batch[i]; s.mayRepeat(&b.Task, b.Err) {
			if b.Err = s.asOtherForm(ctx, &b.Task); b.Err == nil {
				again, places = append(again, dispatch.Enqueuing{Task: b.Task}), append(places, i)
			}
		} else if len(again) > 0 && followsConflict(b.Err) {
			again, places = append(again, dispatch.Enqueuing{Task: b.Task}), append(places, i)
		}
	}
	if len(again) == 0 {
		return
	}
	s.backend.Enqueue(ctx, again)
	for i, place := range places {
		batch[place] = again[i]
	}
}

// JoinUploaded submits a task with its payload again if the Backend has refused it as a conflict:
// it may be the repeat of an upload. The batch has that one task. It does not block.
func (s *Tasks) JoinUploaded(w dispatch.Waiter, one []dispatch.Submission) {
	if b := &one[0]; s.mayRepeat(&b.Task, b.Err) {
		asUpload(&b.Task)
		b.Err = nil
		s.backend.Submit(w, one)
	}
}
