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
			s.finish(d, success(d, id, result), nil)
			return
		}
		if f, ok := failureOf(id, err); ok {
			var refusal *failure
			if s.o.RejectFailed && !withoutResult(err) {
				refusal = &f
				s.log.Info("a task has not succeeded: its message is set aside",
					"task_id", id, "state", f.State, "reason", f.Reason, "to", s.refused)
			}
			s.finish(d, f.replyTo(d), refusal)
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

// refuse sets a message aside, after a reply that says why.
func (s *session) refuse(d *amqp.Delivery, id string, why *client.Error) {
	s.log.Error("the balancer refuses a message for good: it is set aside",
		"message_id", d.MessageId, "reason", why.Reason, "to", s.refused, "error", why)
	f := &failure{State: stateRefused, Reason: why.Reason, Message: why.Error(), TaskID: id}
	s.finish(d, f.replyTo(d), f)
}

// finish publishes a reply if the message asks for one, and settles the message. It sets the
// message aside if refusal is not nil, or if RabbitMQ takes no reply to it. If the session ends
// first, RabbitMQ delivers the message again.
func (s *session) finish(d *amqp.Delivery, reply amqp.Publishing, refusal *failure) {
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
		s.log.Error("RabbitMQ refuses a reply: its message is set aside",
			"reply_to", d.ReplyTo, "task_id", reply.MessageId, "to", s.refused, "error", err)
		if refusal == nil {
			refusal = &failure{State: stateRefused, Reason: replyRefusedReason, Message: err.Error(), TaskID: reply.MessageId}
		}
		err = nil
	}
	switch {
	case err != nil:
	case refusal != nil:
		s.setAside(d, refusal)
	default:
		s.settle(settlement{tag: d.DeliveryTag})
	}
}

// setAside moves a refused message to the queue for these, or rejects it. See mover.move for why.
func (s *session) setAside(d *amqp.Delivery, why *failure) {
	if s.refused == DeadLetter {
		s.settle(settlement{tag: d.DeliveryTag, reject: true})
	} else if s.mover.move(s.ctx, d, why) {
		s.settle(settlement{tag: d.DeliveryTag})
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
