package task

import "time"

// UsedBlob says that a job has finished with an object of the blob store as its payload or result. Once that job is
// deleted, only this mark tells its object from an upload whose task is still to come. The mark's name is the object's
// key.
type UsedBlob struct {
	// Finished is when the job has finished. So the mark changes if another job finishes with the same object.
	Finished time.Time `json:"finished"`
	// IsResult says that the job's dependents may refer to the object, and so may the task ParentID.
	IsResult bool   `json:"result,omitzero"`
	ParentID string `json:"parent,omitzero"`
	// HeldUntil is set when a request names the object again. Its task may arrive in the store until then.
	HeldUntil time.Time `json:"held_until,omitzero"`
	// Condemned says that a balancer deletes the object, or has done so. No new task may get the object.
	Condemned bool `json:"condemned,omitzero"`
}

// Mark returns the setting that stores u for an object.
func (u UsedBlob) Mark(key string) *Setting { return newMark(BlobMark, key, u) }

// UsedBlobs returns the marks for the objects of a finished job. A call has none, since its caller may still download
// the result after the task is gone. The payload of a callback has the mark of the task whose result it is.
func (r *Record) UsedBlobs() (marks []*Setting) {
	if !r.State.Terminal() || r.Durable == nil || r.Durable.Submitted {
		return nil
	}
	if r.Blob != nil && !IsCallbackID(r.ID) {
		marks = append(marks, UsedBlob{Finished: r.Finished}.Mark(r.Blob.Key))
	}
	if b := r.Outcome.Blob; b != nil {
		marks = append(marks, UsedBlob{Finished: r.Finished, IsResult: true, ParentID: r.ParentID()}.Mark(b.Key))
	}
	return marks
}
