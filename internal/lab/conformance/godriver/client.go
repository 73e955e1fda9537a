package godriver

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"reparto/client"
	"reparto/client/admin"
	"reparto/internal/lab/conformance/script"
)

func (d *driver) connect(c script.Connection) error {
	creds, err := transport(c)
	if err != nil {
		return err
	}
	d.client, err = client.Dial(c.Balancer, client.WithTransportCredentials(creds), client.WithDialOptions(token(c)), client.WithLog(d.log))
	return err
}

func (d *driver) call(ctx context.Context, op script.Op) {
	var out client.Outcome
	var err error
	switch op.Op {
	case "submit":
		out, err = d.client.Submit(ctx, submitted(op))
	case "stream":
		out, err = d.readStream(ctx, op)
	case "enqueue":
		out.TaskID, err = d.client.Enqueue(ctx, client.DurableTask{
			Function: op.Function, Payload: []byte(op.Payload), ID: op.ID, Delay: duration(op.DelayMs), Manual: op.Manual,
			Unique: op.Unique,
		})
	case "enqueue_job":
		out.TaskID, err = d.enqueueJob(ctx, op)
	case "answer":
		if op.Reason != "" {
			_, err = d.client.Reject(ctx, op.ID, op.Reason, "")
		} else {
			_, err = d.client.Answer(ctx, op.ID, []byte(op.Payload))
		}
	case "reschedule":
		_, err = d.client.Reschedule(ctx, op.ID, client.NewTime{Delay: time.Duration(op.DelayMs) * time.Millisecond})
	case "update_limits":
		err = admin.New(d.client).UpdateFunctionLimits(ctx, op.Function, admin.LimitsUpdate{MaxRunning: &op.MaxRunning})
	case "set_limits":
		err = admin.New(d.client).SetFunctionLimits(ctx, op.Function, admin.FunctionLimits{MaxRunning: op.MaxRunning})
	case "send":
		_, err = d.client.Send(ctx, op.ID, client.Signal{Name: op.Signal, Value: []byte(op.Payload), ID: op.SignalID})
	case "retry":
		repeat := &client.Repeat{All: op.RepeatFailed, Steps: op.Repeat}
		o := client.RetryOptions{From: op.From, Repeat: repeat, DropSignal: op.DropSignal}
		o.DryRun = op.DryRun
		_, _, err = d.client.RetryTaskWith(ctx, op.ID, o)
	case "chain":
		tasks := slices.Repeat([]client.DurableTask{{Function: op.Function}}, op.Steps)
		tasks[0].Payload, tasks[op.Steps-1].ID = []byte(op.Payload), op.ID
		out.TaskID, err = d.client.Chain(ctx, tasks...)
	case "map_join":
		each, join := client.DurableTask{Function: op.Function}, client.DurableTask{Function: op.Function, ID: op.ID}
		out.TaskID, err = d.client.MapJoin(ctx, each, slices.Repeat([][]byte{[]byte(op.Payload)}, op.Steps), join)
	case "outbox_row":
		var row client.Row
		row, err = client.OutboxRow(ctx, client.DurableTask{
			Function: op.Function, Payload: []byte(op.Payload), ID: op.ID, Delay: duration(op.DelayMs),
			Metadata: op.Metadata, Priority: op.Priority, MaxAttempts: op.MaxAttempts,
		})
		out.Result = fmt.Append(nil, row.Args()[2])
	case "wait":
		out, err = d.client.Wait(ctx, op.ID)
	case "output":
		err = d.readOutput(ctx, op)
	}
	done := describe(err)
	done.Ev, done.Call, done.Task, done.Result = "done", op.Number, out.TaskID, string(out.Result)
	d.emit(done)
}

func submitted(op script.Op) client.Task {
	return client.Task{
		Function: op.Function, Payload: []byte(op.Payload), ID: op.ID, Metadata: op.Metadata,
		Timeout: duration(op.TimeoutMs), Priority: op.Priority, MaxAttempts: op.MaxAttempts, Idempotent: op.Idempotent,
	}
}

// describe returns the fields of a done event for a call's error.
func describe(err error) script.Event {
	var failed *client.TaskError
	var other *client.Error
	switch {
	case err == nil:
		return script.Event{}
	case errors.Is(err, context.Canceled):
		return script.Event{Kind: "cancelled"}
	case errors.Is(err, client.ErrFateUnknown):
		return script.Event{Kind: "fate_unknown"}
	case errors.As(err, &failed):
		return script.Event{Kind: "failed", Reason: failed.Reason, Message: failed.Message}
	case errors.As(err, &other):
		return script.Event{
			Kind: "no_verdict", Code: int(other.Code), Reason: other.Reason, Message: other.Message,
			RetryAfterMs: float64(other.RetryAfter.Milliseconds()),
		}
	}
	return script.Event{Kind: "no_verdict", Message: err.Error()}
}
