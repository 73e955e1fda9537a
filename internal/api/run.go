package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/engine/account"
	"reparto/internal/engine/dispatch"
)

// defaultRunWait is shorter than the 30 s after which most proxies close an idle call.
const defaultRunWait = 25 * time.Second

// RunTask enqueues a task and waits for its outcome. If the task exists already, it only
// waits.
func (s *Tasks) RunTask(ctx context.Context, req *pb.RunTaskRequest) (*pb.RunTaskResponse, error) {
	wait, err := waitSpan("wait", req.GetWait(), defaultRunWait)
	if err != nil {
		return nil, err
	}
	in := enqueuing{limits: &s.limits, now: time.Now()}
	t, upload, err := s.enqueued(ctx, &in, cmp.Or(req.GetTask(), &pb.EnqueueTask{}))
	if err == nil {
		err = s.blobs.accept(ctx, &t, upload)
	}
	if err != nil {
		return nil, err
	}
	s.log.received(ctx, &t)
	size := t.Bytes()
	held, err := s.takeMemory(ctx, account.Calls, callBytes+size)
	if err != nil {
		return nil, err
	}
	defer held.Release()
	elsewhere := homeIsElsewhere(s.backend.Homes(), t.Function)
	if err := s.holdEnqueue(size, elsewhere); err != nil {
		return nil, err
	}
	batch := [1]dispatch.Enqueuing{{Task: t}}
	s.enqueue(ctx, batch[:])
	s.releaseEnqueue(size, elsewhere)
	b := &batch[0]
	answerWithFirst(b)
	if b.Err != nil {
		return nil, failed(ctx, s.log.log, b.Err)
	}
	r, err := s.await(ctx, b.Task.ID, wait)
	if err != nil {
		return nil, failed(ctx, s.log.log, err)
	}
	resp := &pb.RunTaskResponse{Done: r.State.Terminal(), Existed: b.Existed}
	resp.Task, err = s.withResult(ctx, r)
	return resp, err
}

// withResult converts a task without its payload. It copies a result from the blob store if that fits
// into a message.
func (s *Tasks) withResult(ctx context.Context, r *task.Record) (t *pb.Task, err error) {
	t = viewed(ctx, r, pb.TaskView_TASK_VIEW_BASIC)
	b := r.Outcome.Blob
	if b == nil || t.ContentWithheld {
		return t, nil
	}
	isDeferred := deferResult(ctx, b, new(labelOf(r)))
	if !isDeferred && b.Size <= int64(s.limits.MaxPayload) { // a larger one is only in the blob store
		t.Result, err = s.blobs.copied(ctx, b)
	}
	return t, err
}

// waitSpan reads how long a call may wait; an absent duration, or 0, gives usual.
func waitSpan(field string, d *durationpb.Duration, usual time.Duration) (time.Duration, error) {
	wait, err := duration(field, d)
	switch {
	case err != nil:
		return 0, err
	case wait == 0:
		return usual, nil
	case wait < 0 || wait > maxWait:
		return 0, Invalid(field, fmt.Sprintf("is %v; give more than 0 and at most %v, or 0 for %v", wait, maxWait, usual))
	}
	return wait, nil
}

// await returns a task once it has its outcome, or in its current state after wait or
// shortly before the deadline of ctx. If the balancer is stopping, it returns ErrDraining
// in place of an unfinished task, so that clients do not repeat the call at once.
func (s *Tasks) await(ctx context.Context, id string, wait time.Duration) (*task.Record, error) {
	if end, ok := ctx.Deadline(); ok {
		wait = min(wait, beforeDeadline(time.Until(end)))
	}
	waiting, end := context.WithTimeout(ctx, wait)
	defer end()
	done := s.Polls.begin(end)
	r, err := s.backend.WaitTask(waiting, id)
	if over := waiting.Err(); over != nil && errors.Is(err, over) { // the wait timed out while the store was being read
		r, err = s.backend.Task(ctx, id)
	}
	if ended := done(); ended && err == nil && !r.State.Terminal() {
		return nil, dispatch.ErrDraining
	}
	return r, err
}
