package amqp

import (
	"errors"
	"fmt"

	amqp "github.com/rabbitmq/amqp091-go"

	"reparto/client"
	"reparto/gen/reason"
	"reparto/internal/wire/loop"
)

// await waits for the outcome of a message's task, publishes it if the message asks for that,
// and settles the message.
func (s *session) await(d *amqp.Delivery, id string) {
	pauses := newPauses()
	for {
		result, err := s.outcome(d, id)
		if err == nil {
			s.finish(d, success(d, id, result), false)
			return
		}
		if f, ok := failureOf(id, err); ok {
			reject := s.o.RejectFailed && !withoutResult(err)
			if reject {
				s.log.Info("a task has not succeeded: its message goes to the queue's dead-letter exchange, if there is one", "task_id", id, "state", f.State, "reason", f.Reason)
			}
			s.finish(d, f.replyTo(d), reject)
			return
		}
		if s.ctx.Err() != nil {
			return
		}
		s.log.Warn("the balancer does not say what became of a task; asking again", "task_id", id, "error", err)
		loop.Sleep(s.ctx, pauses.NextBackOff())
	}
}

// outcome waits for a task. It fetches a large result only for a reply.
func (s *session) outcome(d *amqp.Delivery, id string) (result []byte, err error) {
	if d.ReplyTo != "" {
		out, err := s.client.Wait(s.ctx, id)
		return out.Result, err
	}
	out, err := s.client.WaitLarge(s.ctx, id)
	if err == nil {
		_ = out.Close() // it was not read
	}
	return nil, err
}

// refuse rejects a message, after a reply that says why.
func (s *session) refuse(d *amqp.Delivery, id string, why *client.Error) {
	s.log.Error("the balancer refuses a message for good: it goes to the queue's dead-letter exchange, if there is one",
		"message_id", d.MessageId, "reason", why.Reason, "error", why)
	s.finish(d, failure{State: "REFUSED", Reason: why.Reason, Message: why.Error(), TaskID: id}.replyTo(d), true)
}

// finish publishes a reply if the message asks for one, and settles the message. It rejects
// the message if RabbitMQ takes no reply to it. If the session ends first, RabbitMQ delivers
// the message again.
func (s *session) finish(d *amqp.Delivery, reply amqp.Publishing, reject bool) {
	var err error
	if d.ReplyTo != "" {
		err = s.replies.publish(s.ctx, d.ReplyTo, reply)
	}
	if no, ok := errors.AsType[*replyRefused](err); ok && no.tooLarge() && reply.Headers[reasonHeader] == nil {
		s.log.Warn("a result is too large for RabbitMQ; the reply says so", "task_id", reply.MessageId, "error", err)
		err = s.replies.publish(s.ctx, d.ReplyTo, failure{
			State: string(client.Failed), Reason: string(reason.ResultTooLarge), TaskID: reply.MessageId,
			Message: fmt.Sprintf("the task has succeeded, but RabbitMQ refuses its result of %d bytes: get it from the balancer, or raise max_message_size", len(reply.Body)),
		}.replyTo(d))
	}
	if _, ok := errors.AsType[*replyRefused](err); ok {
		s.log.Error("RabbitMQ refuses a reply: its message goes to the queue's dead-letter exchange, if there is one", "reply_to", d.ReplyTo, "task_id", reply.MessageId, "error", err)
		err, reject = nil, true
	}
	if err == nil {
		s.settle(settlement{tag: d.DeliveryTag, reject: reject})
	}
}

// settle has messages acknowledged or rejected.
func (s *session) settle(some ...settlement) {
	if len(some) == 0 {
		return
	}
	s.settled <- some
	s.unsettled.Add(-int64(len(some)))
}
