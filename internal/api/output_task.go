package api

import (
	"context"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// maxTaskReads is how many readers of output read their tasks at a time. Until it has been read, the size of a task
// is not known, so the account can't limit them.
const maxTaskReads = 16

// readTask returns the task without its payload and a large result, which would stay in memory for as long as a
// slow client reads the output. sendOutcome reads that result again.
func (o *outputStream) readTask(ctx context.Context) (*task.Record, error) {
	select {
	case o.s.taskReads <- struct{}{}:
		defer func() { <-o.s.taskReads }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	whole, err := o.s.backend.Task(ctx, o.id)
	if err != nil {
		return nil, err
	}
	light := *whole
	light.Payload, o.resultLeftOut = nil, 0
	if size := len(whole.Outcome.Result); size > fewBytes {
		light.Outcome.Result, o.resultLeftOut = nil, size
	}
	return &light, nil
}

// sendOutcome sends the last response. r is a result of readTask.
func (o *outputStream) sendOutcome(ctx context.Context, r *task.Record) error {
	if err := pace(ctx, o.held, streamBytes+o.resultLeftOut); err != nil {
		return err
	}
	if r.HasOutput || o.resultLeftOut > 0 { // a deletion during the read would have cut it short
		now, err := o.s.backend.Task(ctx, o.id)
		if err == nil && (now.Owner != r.Owner || now.Fingerprint != r.Fingerprint) { // its ID is used again
			err = dispatch.ErrTaskNotFound
		}
		if err == nil && o.resultLeftOut > 0 {
			err = restoreResult(r, now)
		}
		if err != nil {
			return failed(ctx, o.s.log.log, err)
		}
	}
	t, err := o.s.withResult(ctx, r)
	if err == nil {
		err = pace(ctx, o.held, streamBytes+resultBytes(t))
	}
	if err != nil {
		return err
	}
	return o.put(&pb.ReadOutputResponse{Task: t})
}

// restoreResult gives r the result of a later read. A task with a result is final, so any other state is that of
// a new task with its ID.
func restoreResult(r, now *task.Record) error {
	if now.State != r.State {
		return dispatch.ErrTaskNotFound
	}
	r.Outcome.Result = now.Outcome.Result
	return nil
}
