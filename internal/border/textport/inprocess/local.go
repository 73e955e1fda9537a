// Package inprocess connects a text adapter to the balancer in the same process. An adapter
// in another process uses gRPC; this one calls the border directly.
package inprocess

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc/codes"

	"reparto/client"
	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/border/textport"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/text/clip"
	"reparto/internal/wire/convert"
	"reparto/worker"
)

// Balancer implements legacy.Balancer. It may be used concurrently.
type Balancer struct{ border *api.Local }

// New returns the balancer behind a border.
func New(border *api.Local) *Balancer { return &Balancer{border} }

// Client implements legacy.Balancer. It ignores whether a task is Idempotent: there is no
// connection that could break after the task was submitted.
func (b *Balancer) Client(ctx context.Context) (submit textport.Submit, leave func()) {
	c := b.border.Client(ctx)
	var wire pb.StreamTask // reused for each task
	return func(t client.Task, done func(client.Outcome, error)) {
		(*convert.Task)(&t).Stream(&wire)
		c.Submit(&wire, func(o *pb.StreamOutcome) { done(verdict(o)) })
		wire.Payload, wire.Metadata = nil, nil // an idle client must not hold payloads
	}, c.Close
}

// verdict converts an outcome; nil means that the client's context has ended.
func verdict(o *pb.StreamOutcome) (client.Outcome, error) {
	if o == nil {
		return client.Outcome{}, &client.Error{Code: codes.Canceled, Reason: string(reason.ContextEnded), Message: "the task is not wanted any more"}
	}
	if e := o.Error; e != nil {
		return client.Outcome{}, &client.Error{
			Code: codes.Code(e.Code), Reason: e.Reason, Message: e.Message, TaskID: o.TaskId,
			RetryAfter: time.Duration(e.RetryAfterMs) * time.Millisecond, Metadata: e.Metadata,
		}
	}
	if f := o.Failure; f != nil {
		return client.Outcome{}, &client.TaskError{
			TaskID: o.TaskId, Reason: f.Reason, Message: f.Message, ErrorType: f.ErrorType, Retry: f.Retry, Attempt: int(o.Attempt), WorkerID: o.WorkerId,
			RetryAfter: time.Duration(f.RetryAfterMs) * time.Millisecond,
		}
	}
	return client.Outcome{TaskID: o.TaskId, Result: o.Result, Attempt: int(o.Attempt), WorkerID: o.WorkerId}, nil
}

// Work implements legacy.Balancer.
func (b *Balancer) Work(ctx context.Context, w textport.Worker, assign func(context.Context, worker.Task, func(textport.Answer))) error {
	s := &session{leave: ctx, assign: assign}
	reg := &pb.Register{WorkerId: w.ID, Functions: []string{w.Function}, Slots: 1, Labels: w.Labels, MaxPayloadBytes: int64(w.MaxPayload), Text: true}
	for {
		reg.Running = s.claims()
		err := b.border.Work(context.WithoutCancel(ctx), reg, s.serve)
		// If the process was suspended for a while, the dispatcher has ended the session
		// as silent. The text worker is not affected and may still be running its task,
		// so it gets a new session.
		if !errors.Is(err, dispatch.ErrSilent) {
			return err
		}
	}
}

// maxMessage is the length to which failure messages are cut, in bytes.
const maxMessage = 8 << 10

// failure converts a text worker's error.
func failure(a *textport.Answer) *task.Failure {
	return &task.Failure{Reason: a.Reason, Message: clip.Valid(a.Err.Error(), maxMessage)}
}
