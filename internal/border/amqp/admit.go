package amqp

import (
	"bytes"
	"context"
	"maps"
	"sync"

	amqp "github.com/rabbitmq/amqp091-go"

	"reparto/client"
	"reparto/gen/reason"
)

// order is a message on its way to the balancer.
type order struct {
	message amqp.Delivery
	task    client.DurableTask
	// located means that task.ID is final: no other function's task is in its way.
	located bool
	// rerun means that the task had ended without success before the message came.
	rerun bool
	// err is why the last call of admit did not bring the task to the balancer.
	err error
}

func newOrder(d amqp.Delivery, function string) *order {
	return &order{message: d, task: taskOf(&d, function), located: d.MessageId == ""}
}

// repeats reports whether o may be another delivery of a message that has no ID.
func (o *order) repeats(earlier *order) bool {
	return o.message.Redelivered && o.message.MessageId == "" && earlier.message.MessageId == "" &&
		bytes.Equal(o.task.Payload, earlier.task.Payload) && maps.Equal(o.task.Metadata, earlier.task.Metadata)
}

// admit makes one attempt to bring each order to the balancer, and sets its err. An order may
// be admitted again, and then gets no second task.
//
// A task has the ID of its message. An exchange may copy a message to queues of several
// functions: then the first to arrive has that ID, and the others have their secondID.
func (q *queue) admit(ctx context.Context, orders []*order) {
	for _, o := range orders {
		o.err = nil
	}
	// The task that was in the way at the first delivery may be forgotten by now.
	concurrently(where(orders, func(o *order) bool { return o.message.Redelivered && !o.located }), func(o *order) {
		second := secondID(o.message.MessageId, q.function)
		if _, err := q.client.Get(ctx, second); err == nil {
			o.task.ID, o.located = second, true
		} else if reasonOf(err) != string(reason.TaskNotFound) && refused(err) == nil {
			o.err = err
		}
	})
	q.enqueue(ctx, where(orders, admitted))

	conflicts := where(orders, func(o *order) bool { return !o.located && reasonOf(o.err) == string(reason.TaskIDConflict) })
	concurrently(conflicts, func(o *order) {
		switch other, err := q.client.Get(ctx, o.task.ID); {
		case err == nil && other.Function == q.function: // the sender has used the ID twice
		case err == nil, reasonOf(err) == string(reason.TaskNotFound): // or it belongs to another principal
			o.task.ID, o.located, o.err = secondID(o.message.MessageId, q.function), true, nil
		default:
			o.err = err
		}
	})
	q.enqueue(ctx, where(conflicts, admitted))

	concurrently(where(orders, func(o *order) bool { return o.rerun && o.err == nil }), func(o *order) {
		if _, err := q.client.RetryTask(ctx, o.task.ID); reasonOf(err) != string(reason.TaskNotFinished) { // else it runs already
			o.err = err
		}
	})
}

// enqueue stores the tasks of orders.
func (q *queue) enqueue(ctx context.Context, orders []*order) {
	tasks := make([]client.DurableTask, len(orders))
	for i, o := range orders {
		tasks[i] = o.task
	}
	for i, r := range q.client.EnqueueAll(ctx, tasks) {
		o := orders[i]
		o.task.ID, o.err = r.ID, r.Err // the SDK's ID if the message has none, so that a repeat adds no second task
		// A message that is delivered again is the one whose task has failed, and not a new request.
		o.rerun = q.o.RejectFailed && !o.message.Redelivered && o.message.MessageId != "" &&
			(r.State == client.Failed || r.State == client.Cancelled || r.State == client.Expired)
	}
}

func admitted(o *order) bool { return o.err == nil }

func where(orders []*order, holds func(*order) bool) (some []*order) {
	for _, o := range orders {
		if holds(o) {
			some = append(some, o)
		}
	}
	return some
}

// concurrently calls do for all orders, for some at a time.
func concurrently(orders []*order, do func(*order)) {
	const most = 32
	var calls sync.WaitGroup
	for first := range min(most, len(orders)) {
		calls.Go(func() {
			for i := first; i < len(orders); i += most {
				do(orders[i])
			}
		})
	}
	calls.Wait()
}
