package api

import (
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/admission"
	"reparto/internal/core/task"
)

// maxUnaskedTask is the size in bytes up to which a task has its payload without a view. With its
// envelope it stays below the 4 MiB that gRPC libraries receive by default.
const maxUnaskedTask = 4<<20 - 64

// viewOf returns the view for a request, and refuses unknown ones. A client that knows blobs also
// knows views.
func viewOf(view pb.TaskView, blobs bool) (pb.TaskView, error) {
	if _, ok := pb.TaskView_name[int32(view)]; !ok {
		return 0, Invalid("view", fmt.Sprintf("is %d; give TASK_VIEW_FULL (%d) for a task with its payload, TASK_VIEW_BASIC (%d), or 0",
			view, pb.TaskView_TASK_VIEW_FULL, pb.TaskView_TASK_VIEW_BASIC))
	}
	if view == pb.TaskView_TASK_VIEW_UNSPECIFIED && blobs {
		return pb.TaskView_TASK_VIEW_BASIC, nil
	}
	return view, nil
}

// viewed converts a task for the caller, with its payload if the view has that.
func viewed(ctx context.Context, r *task.Record, view pb.TaskView) *pb.Task {
	t := recordToWire(r)
	if c := r.OnFinish(); c != nil {
		t.OnFinish.Metadata = task.WithoutAuthorization(c.Metadata)
	}
	if !hasPayload(view, t, 0) {
		t.Payload = nil
	}
	withhold(admission.From(ctx), t)
	addStepErrors(admission.From(ctx), t, r)
	return t
}

// hasPayload reports whether a view includes the payload, which would add more bytes to t.
func hasPayload(view pb.TaskView, t *pb.Task, more int64) bool {
	return view == pb.TaskView_TASK_VIEW_FULL || view == pb.TaskView_TASK_VIEW_UNSPECIFIED && int64(proto.Size(t))+more <= maxUnaskedTask
}

// withhold removes the payload, the result and a request's headers if the caller may not see them.
func withhold(who *admission.Caller, t *pb.Task) {
	if !who.SeesContent(t.GetOwner()) && (!t.GetManual() || !who.Answers(t.GetFunction(), t.GetOwner())) {
		t.Payload, t.Result, t.ContentWithheld = nil, nil, true
		t.PayloadBlob, t.ResultBlob = nil, nil
		t.ResultJsonString = false
		t.Metadata = withoutRequestContent(t.Metadata)
	}
}

// copyBlobs puts the payload and the result into t if they are in the blob store, for a client
// that can't download them.
func (s *Tasks) copyBlobs(ctx context.Context, t *pb.Task, r *task.Record, view pb.TaskView) (err error) {
	if t.ContentWithheld {
		return nil
	}
	hasLargeResult := r.Outcome.Blob != nil && r.State.Terminal()
	if hasLargeResult && !deferResult(ctx, r.Outcome.Blob, new(labelOf(r))) {
		if t.Result, err = s.blobs.copied(ctx, r.Outcome.Blob); err != nil {
			return err
		}
		if !hasPayload(view, t, 0) {
			t.Payload = nil
		}
	}
	if r.Blob == nil || !hasPayload(view, t, r.Blob.Size) {
		return nil
	}
	t.Payload, err = s.blobs.copied(ctx, r.Blob)
	if view != pb.TaskView_TASK_VIEW_FULL { // the result must not depend on a payload that was not asked for
		return nil
	}
	return err
}
