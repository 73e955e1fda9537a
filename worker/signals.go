package worker

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/worker/internal/failure"
	"reparto/worker/internal/steps"
)

// ErrInvalidValue is found by errors.Is in a *StepError with the reason STEP_VALUE_INVALID, such as that of a signal
// which does not fit its type.
var ErrInvalidValue = failure.ErrInvalidValue

// Signal has the fields of client.Signal, which can be converted to it.
type Signal struct {
	Name  string
	Value []byte
	ID    string
}

// Receive takes the oldest unread signal of a name from the task's inbox, and returns its value; see
// client.Client.Send. While there is none, it returns ErrSuspended. It saves the signal under name, so every later run
// of the handler gets the same, and each signal is taken once. Names are as for Step: in a loop, add the index.
//
// To limit the wait, use WithWaitTimeout. A timeout is saved under name too, so the next receive needs a new one.
func Receive(ctx context.Context, name, signal string) ([]byte, error) {
	_, taken, err := receive(ctx, name, signal)
	return taken.GetValue(), err
}

// ReceiveAny is Receive for 1 to 100 names. It takes the oldest unread signal that has one of them, and leaves the
// others in the inbox.
//
//	decision, err := worker.ReceiveAny(ctx, "decision", "approve", "reject")
func ReceiveAny(ctx context.Context, name string, signals ...string) (Signal, error) {
	_, taken, err := receive(ctx, name, signals...)
	return signalOf(taken), err
}

func signalOf(s *pb.Signal) Signal {
	return Signal{Name: s.GetName(), Value: s.GetValue(), ID: s.GetSignalId()}
}

// ReceiveJSON is Receive for a value in JSON. One that is no T is taken all the same, and its error has
// ErrInvalidValue, so the handler can go on with the next signal.
//
//	text, err := worker.ReceiveJSON[string](ctx, fmt.Sprint("message/", turn), "message")
func ReceiveJSON[T any](ctx context.Context, name, signal string) (zero T, _ error) {
	run, taken, err := receive(ctx, name, signal)
	if err != nil {
		return zero, err
	}
	value, err := decodeSignal[T](taken.GetValue())
	if err != nil {
		message := fmt.Sprintf("the signal %q with the ID %q does not fit the type %v: %v",
			taken.GetName(), taken.GetSignalId(), reflect.TypeFor[T](), err)
		return zero, run.Failed(ctx, name, steps.Misuse(name, reason.StepValueInvalid, message))
	}
	return value, nil
}

func receive(ctx context.Context, name string, signals ...string) (*steps.Run, *pb.Signal, error) {
	run, err := runOf(ctx, name)
	if err != nil {
		return nil, nil, err
	}
	taken, err := run.Receive(ctx, name, signals)
	return run, taken, err
}

// decodeSignal takes no value at all for an empty struct, and null only for a type that can hold it.
func decodeSignal[T any](encoded []byte) (value T, _ error) {
	_, empty := any(value).(struct{})
	if empty && len(encoded) == 0 {
		return value, nil
	}
	if err := json.Unmarshal(encoded, &value); err != nil {
		return value, err
	}
	if empty || string(bytes.TrimSpace(encoded)) != "null" {
		return value, nil
	}
	if again, err := json.Marshal(&value); err != nil || string(again) != "null" {
		return value, errors.New("it is null")
	}
	return value, nil
}

// CloseInbox returns the signals that no Receive has taken, oldest first. Later senders get INBOX_CLOSED. A handler
// that must lose no signal calls it before it returns. It saves the signals under name, as Receive does.
func CloseInbox(ctx context.Context, name string) ([]Signal, error) {
	run, err := runOf(ctx, name)
	if err != nil {
		return nil, err
	}
	taken, err := run.CloseInbox(ctx, name)
	if err != nil {
		return nil, err
	}
	unread := make([]Signal, len(taken))
	for i, s := range taken {
		unread[i] = signalOf(s)
	}
	return unread, nil
}
