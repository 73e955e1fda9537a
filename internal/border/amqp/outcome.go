package amqp

import (
	"cmp"
	"encoding/json"
	"errors"

	amqp "github.com/rabbitmq/amqp091-go"
	"google.golang.org/grpc/codes"

	"reparto/client"
	"reparto/gen/reason"
	"reparto/internal/wire/refusal"
)

// Headers of a reply.
const (
	stateHeader  = "reparto-state"  // SUCCEEDED, FAILED, CANCELLED, EXPIRED or REFUSED
	reasonHeader = "reparto-reason" // of all except SUCCEEDED
)

// stateRefused is the state of a message that has no task, or whose reply RabbitMQ refuses. replyRefusedReason is the
// reason of the latter.
const (
	stateRefused       = "REFUSED"
	replyRefusedReason = "REPLY_REFUSED"
)

// failure is the body of a reply without a result.
type failure struct {
	State     string `json:"state"`
	Reason    string `json:"reason"`
	Message   string `json:"message"`
	TaskID    string `json:"task_id"`
	ErrorType string `json:"error_type,omitempty"`
	Step      string `json:"step,omitempty"`
}

func reasonOf(err error) string {
	if e, ok := errors.AsType[*client.Error](err); ok {
		return e.Reason
	}
	return ""
}

// refused returns the balancer's reason if it will never accept a call, and nil if it may
// accept the call later. Missing rights are no fault of the message, and can be granted.
func refused(err error) *client.Error {
	if e, ok := errors.AsType[*client.Error](err); ok && refusal.Final(e.Code, reason.Reason(e.Reason)) {
		return e
	}
	return nil
}

// withoutResult reports whether an error of Wait means that the task has succeeded, but that
// its result can't be had.
func withoutResult(err error) bool {
	why := reason.Reason(reasonOf(err))
	return why == reason.ContentWithheld || why == reason.ResultIsBlob || why == reason.BlobMissing
}

// failureOf converts an error of Wait. ok is false if the error says nothing about the task.
func failureOf(id string, err error) (f failure, ok bool) {
	f = failure{State: string(client.Failed), Reason: reasonOf(err), Message: err.Error(), TaskID: id}
	if t, failed := errors.AsType[*client.TaskError](err); failed {
		f.Reason, f.ErrorType, f.Step = t.Reason, t.ErrorType, t.Step
		return f, true
	}
	switch e, _ := errors.AsType[*client.Error](err); {
	case f.Reason == "", f.Reason == string(reason.ContextEnded), f.Reason == string(reason.ClientClosed): // not the balancer's answer
		return f, false
	case e.Code == codes.Canceled:
		f.State = string(client.Cancelled)
	case f.Reason == string(reason.TaskExpired), f.Reason == string(reason.TaskNotFound): // forgotten, with its outcome
		f.State = string(client.Expired)
	case !withoutResult(err) && refused(err) == nil:
		return f, false
	}
	return f, true
}

// success returns the reply to a message whose task has a result.
func success(d *amqp.Delivery, id string, result []byte) amqp.Publishing {
	return amqp.Publishing{
		CorrelationId: cmp.Or(d.CorrelationId, d.MessageId), MessageId: id, DeliveryMode: amqp.Persistent,
		Headers: amqp.Table{stateHeader: string(client.Succeeded)}, Body: result,
	}
}

// replyTo returns the reply to a message that gets no result.
func (f failure) replyTo(d *amqp.Delivery) amqp.Publishing {
	body, _ := json.Marshal(f) // strings can always be encoded
	p := success(d, f.TaskID, body)
	p.Headers, p.ContentType = amqp.Table{stateHeader: f.State, reasonHeader: f.Reason}, "application/json"
	return p
}
