package api

import (
	"context"
	"errors"
	"io"
	"time"
	"uuid"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"reparto/gen/reason"
	"reparto/internal/api/admission"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/payloads"
)

// UploadTarget is the task for whose payload a border calls Tasks.Upload.
type UploadTarget struct {
	Function string
	// TaskID is empty for a call that no other can join.
	TaskID string
	IsJob  bool
}

// An Upload is a payload that a border has put into the blob store for its caller. A nil *Upload stands for none.
type Upload struct {
	s      *Tasks
	target UploadTarget
	blob   task.Blob
}

// MaxUpload returns the largest payload of Upload in bytes, or 0 without a blob store.
func (s *Tasks) MaxUpload() int64 {
	if s.opt.Payloads == nil {
		return 0
	}
	return s.opt.Payloads.Max()
}

// Upload checks the caller's rights, and puts a payload into the blob store as it arrives. The border must limit
// content to MaxUpload, and call End. If content fails, the border should report that error, and not this one.
func (s *Tasks) Upload(ctx context.Context, target UploadTarget, content io.Reader) (*Upload, error) {
	caller := admission.From(ctx)
	r := payloads.Request{Principal: caller.Owner(), Limit: caller.BlobBytes(), TaskID: target.TaskID}
	if r.TaskID == "" {
		r.TaskID = uuid.NewV7().String()
	}
	for _, err := range []error{task.CheckFunction(target.Function), caller.MaySubmit(target.Function), task.CheckNewID(r.TaskID)} {
		if err != nil {
			return nil, Refuse(err)
		}
	}
	b, err := s.opt.Payloads.Put(ctx, r, content)
	if errors.Is(err, payloads.ErrTooSlow) {
		return nil, NewRefusal(codes.DeadlineExceeded, reason.BodyTimeout, err.Error())
	}
	if err != nil {
		return nil, s.blobs.blobError(ctx, err)
	}
	return &Upload{s: s, target: target, blob: b}, nil
}

// Ref returns the payload_ref for the task's request.
func (u *Upload) Ref() string {
	if u == nil {
		return ""
	}
	ref := task.Upload{Blob: u.blob}
	if !u.target.IsJob {
		ref.ID = bodyOfCall
	}
	return ref.Ref()
}

// bodyOfCall stands in a reference for the ID of an upload, which a whole object lacks. See task.Task.BlobIsBody.
const bodyOfCall = "body"

// End deletes the object, now or when its call has ended, unless a job has it. err is that of the task's request. End
// may block for the blob store and the store, even if ctx has ended.
func (u *Upload) End(ctx context.Context, err error) {
	if u == nil {
		return
	}
	var need func(context.Context) payloads.Need
	switch {
	case u.target.IsJob:
		need = func(ctx context.Context) payloads.Need { return u.needOfJob(ctx, mayYetBeStored(err)) }
	case u.target.TaskID != "" && err != nil: // the call may go on for a repeat of the request
		var doubtEnds time.Time
		if mayYetBeStored(err) {
			doubtEnds = time.Now().Add(storeDoubt)
		}
		need = func(ctx context.Context) payloads.Need { return u.needOfCall(ctx, doubtEnds) }
	}
	u.s.opt.Payloads.Release(ctx, u.blob, need)
}

// storeDoubt is how long after an error a call may still appear in the store of a cluster.
const storeDoubt = 2 * time.Minute

// mayYetBeStored reports whether a task may be on its way to the store although its request has returned err.
func mayYetBeStored(err error) bool {
	switch status.Code(err) {
	case codes.InvalidArgument, codes.AlreadyExists, codes.PermissionDenied, codes.ResourceExhausted, codes.FailedPrecondition:
		return false
	default:
		return true
	}
}

func (u *Upload) isPayloadOf(r *task.Record) bool { return r.Blob != nil && r.Blob.Key == u.blob.Key }

// needOfJob keeps the object unless it is certain that no job has it, as after a repeat or a refusal.
func (u *Upload) needOfJob(ctx context.Context, mayAppear bool) payloads.Need {
	r, err := u.s.backend.Task(ctx, u.target.TaskID)
	isAbsent := errors.Is(err, dispatch.ErrTaskNotFound)
	if isAbsent && !mayAppear || err == nil && !u.isPayloadOf(r) {
		return payloads.Unneeded
	}
	return payloads.NeededByJob
}

// needOfCall is for a call that has an ID. Only in a cluster is that a stored task.
func (u *Upload) needOfCall(ctx context.Context, doubtEnds time.Time) payloads.Need {
	r, err := u.s.backend.Task(ctx, u.target.TaskID)
	switch {
	case err != nil:
		exists, err := u.s.opt.Payloads.Knows(ctx, u.target.TaskID)
		if exists || err != nil || time.Now().Before(doubtEnds) {
			return payloads.NeededForNow
		}
	case !u.isPayloadOf(r):
	case !r.Durable.Submitted: // an enqueue has joined the call
		return payloads.NeededByJob
	case !r.State.Terminal():
		return payloads.NeededForNow
	}
	return payloads.Unneeded
}
