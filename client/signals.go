package client

import (
	"context"
	"errors"
	"fmt"
	"time"
	"unicode/utf8"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/convert"

	"reparto/internal/wire/argument"
)

// Signal is a value for the handler of an enqueued task, which takes it with worker.Receive.
type Signal struct {
	// Name is what the handler asks for, such as "message": 1 to 128 bytes without control characters.
	Name string
	// Value has at most the balancer's limit for payloads.
	Value []byte
	// ID is an idempotency key among the signals of this name and task: at most 128 bytes, without control
	// characters. Empty: the SDK makes a UUIDv7.
	ID string
}

// Sent is the result of Send.
type Sent struct {
	// ID is that of the signal, which the SDK made if it had none.
	ID string `json:"signal_id"`
	// Existed means that the task had this signal already, perhaps from a try of this call whose answer was lost.
	Existed bool `json:"existed"`
}

// Send puts a signal into the inbox of an enqueued task, and returns once it is on disk. The task need not wait for
// it yet, or have begun. The caller's principal needs the right answer for the task's function.
//
// The error is an *Error: TASK_NOT_FOUND, TASK_FINISHED, INBOX_CLOSED, INBOX_FULL, TASK_TAKES_NO_SIGNALS for a manual
// task, or SIGNAL_ID_CONFLICT if the task has a signal of this name and ID with another value.
//
// While there is no connection, Send retries like Enqueue, always with the same ID. If an answer was lost, or ctx
// ended before it arrived, errors.Is(err, ErrFateUnknown) is true. Send returns the ID in that case too: send the
// signal again under it.
func (c *Client) Send(ctx context.Context, taskID string, s Signal) (Sent, error) {
	if err := s.check(taskID); err != nil {
		return Sent{ID: s.ID}, err
	}
	if s.ID == "" {
		s.ID = newID()
	}
	unanswered := false
	send := func(ctx context.Context, req *pb.SendSignalRequest, o ...grpc.CallOption) (*pb.SendSignalResponse, error) {
		var to peer.Peer // it stays empty without a connection
		resp, err := c.tasks.SendSignal(ctx, req, append(o, grpc.Peer(&to))...)
		unanswered = unanswered || to.Addr != nil && mayHaveArrived(err)
		return resp, err
	}
	req := &pb.SendSignalRequest{TaskId: taskID, Name: s.Name, Value: s.Value, SignalId: s.ID}
	resp, err := callWithRetry(ctx, c, taskID, send, req)
	if unanswered && !isVerdict(err) {
		err = withUnknownFate(err)
	}
	return Sent{ID: s.ID, Existed: resp.GetExisted()}, err
}

// mayHaveArrived reports whether a call has ended without the balancer's verdict.
func mayHaveArrived(err error) bool {
	code := status.Code(err)
	broken := code == codes.Unavailable || code == codes.DeadlineExceeded || code == codes.Canceled
	return broken && !failedCheck(err)
}

// isVerdict reports whether the balancer has looked into the inbox, where it finds the signal of an earlier try.
func isVerdict(err error) bool {
	code := status.Code(err)
	return code == codes.OK || code == codes.FailedPrecondition || code == codes.AlreadyExists ||
		code == codes.InvalidArgument
}

// check refuses what can't be encoded. The balancer checks the rest.
func (s Signal) check(taskID string) error {
	invalid := func(why reason.Reason, what, value string) error {
		message := fmt.Sprintf("invalid %s %.128q: it must be UTF-8", what, value)
		return &Error{Code: codes.InvalidArgument, Reason: string(why), TaskID: taskID, Message: message}
	}
	if !utf8.ValidString(s.Name) {
		return invalid(reason.SignalName, "name of a signal", s.Name)
	}
	if !utf8.ValidString(s.ID) {
		return invalid(reason.SignalID, "ID of a signal", s.ID)
	}
	return nil
}

// SendJSON is Send with value, encoded as JSON, as the signal's Value. worker.Receive decodes it.
//
//	_, err := c.SendJSON(ctx, "chat-7", client.Signal{Name: "message"}, "Where is my parcel?")
func (c *Client) SendJSON(ctx context.Context, taskID string, s Signal, value any) (_ Sent, err error) {
	if s.Value != nil {
		return Sent{ID: s.ID}, errors.New("the signal has two values: leave Signal.Value out, or use Send")
	}
	if s.Value, err = argument.Encode(value); err != nil {
		return Sent{ID: s.ID}, fmt.Errorf("encode the signal %s: %w", s.Name, err)
	}
	return c.Send(ctx, taskID, s)
}

// TaskSignal is a signal in the inbox of a task.
type TaskSignal struct {
	Name string    `json:"name"`
	ID   string    `json:"signal_id"`
	Sent time.Time `json:"send_time"`
	// SentBy is the principal that has sent it; empty if callers are not identified.
	SentBy string `json:"sent_by,omitempty"`
	// TakenBy is the name under which the handler has taken it. Empty: it is unread.
	TakenBy string `json:"taken_by,omitempty"`
	// Value is nil without WithPayload, or if the caller may not see it. Size is always its length.
	Value []byte `json:"value"`
	Size  int64  `json:"value_bytes"`
}

func signalsOf(signals []*pb.TaskSignal) (all []TaskSignal) {
	for _, s := range signals {
		all = append(all, TaskSignal{
			Name: s.GetName(), ID: s.GetSignalId(), Sent: convert.Time(s.GetSendTime()), SentBy: s.GetSentBy(),
			TakenBy: s.GetTakenBy(), Value: s.GetValue(), Size: s.GetValueBytes(),
		})
	}
	return all
}
