package worker

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"strings"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/blob/transfer"
	"reparto/internal/wire/argument"
	"reparto/internal/wire/stopped"
)

// Input is the outcome of a task that the handler's task has waited for; see client.After.
type Input struct {
	// ID is the ID of that task.
	ID string
	// Result is its result. It is nil with After.OmitResults, and for a StreamHandler, which
	// calls Open.
	Result []byte
	// Failure is why it has no result. It is nil if the task succeeded, as it always has without
	// After.Always.
	Failure *InputFailure

	open func(context.Context) io.ReadCloser // nil: Result has the content
}

// InputFailure describes a dependency that did not succeed.
type InputFailure struct {
	// State is FAILED, CANCELLED or EXPIRED.
	State           string
	Reason, Message string
}

// Open returns the result, of any size. Only its end without an error proves that it is undamaged;
// a handler that returns such an error gets another attempt. The caller must close it.
func (in Input) Open(ctx context.Context) io.ReadCloser {
	if in.open != nil {
		return in.open(ctx)
	}
	return io.NopCloser(bytes.NewReader(in.Result))
}

// InputsJSON decodes the result of each input as JSON. Return its error from the handler: it fails
// the task with INVALID_PAYLOAD, or with DEPENDENCY_FAILED if an input has a Failure.
//
//	pages, err := worker.InputsJSON[Page](t)
func InputsJSON[T any](t Task) ([]T, error) {
	values := make([]T, len(t.Inputs))
	for i, in := range t.Inputs {
		if f := in.Failure; f != nil {
			return nil, Fail(string(reason.DependencyFailed), fmt.Errorf("the input %s has no result: it is %s: %s", in.ID, f.State, f.Reason))
		}
		if err := argument.Decode(in.Result, &values[i]); err != nil {
			return nil, Fail(string(reason.InvalidPayload), fmt.Errorf("the input %s: %w", in.ID, err))
		}
	}
	return values, nil
}

// ChildID returns an ID for a task that the handler enqueues. It is the same in every attempt, so a
// second attempt joins the tasks of the first. name has up to 48 of the characters of an ID.
//
// The ID is t.ID, with : in place of @, then : and the name. Of a t.ID above 64 characters it has
// the first 31, a hyphen and 32 digits of its SHA-256.
func (t Task) ChildID(name string) string {
	parent := strings.ReplaceAll(t.ID, "@", ":")
	if len(parent) > 64 {
		digest := sha256.Sum256([]byte(t.ID))
		parent = fmt.Sprintf("%s-%x", parent[:31], digest[:16])
	}
	return parent + ":" + name
}

// minInputBytes is how many bytes of inputs a Handler gets in memory, unless MaxPayload is higher.
const minInputBytes = 64 << 20

// withInputs returns a handler that gives h the inputs. A StreamHandler reads them itself.
func (b *blobs) withInputs(h Handler, inputs []*pb.Input, streams bool) Handler {
	return func(ctx context.Context, t Task) ([]byte, error) {
		t.Inputs = make([]Input, len(inputs))
		var size int64
		for i, in := range inputs {
			t.Inputs[i] = inputOf(b.Transferer, in)
			size += in.GetResultDownload().GetSizeBytes()
		}
		if streams {
			return h(ctx, t)
		}
		if most := max(b.maxPayload, minInputBytes); size > most {
			return nil, Fail(string(reason.PayloadTooLargeForWorker), fmt.Errorf(
				"the inputs have %d bytes, and the handler of %s accepts at most %d; raise Options.MaxPayload, or use Options.Streams", size, t.Function, most))
		}
		for i, in := range inputs {
			if err := t.Inputs[i].load(ctx, in); err != nil {
				return nil, err
			}
		}
		if size > 0 {
			if err := mayStillBegin(ctx); err != nil {
				return nil, err
			}
		}
		return h(ctx, t)
	}
}

func inputOf(transferer *transfer.Transferer, from *pb.Input) Input {
	in := Input{ID: from.GetTaskId(), open: func(ctx context.Context) io.ReadCloser {
		if from.GetResultDownload() == nil {
			return io.NopCloser(bytes.NewReader(from.GetResult()))
		}
		body := transferer.Download(ctx, from.GetResultDownload())
		return inputBody{stopped.Reader(ctx, body), body, from.GetTaskId()}
	}}
	if f := from.GetFailure(); from.GetState() != pb.TaskState_TASK_STATE_SUCCEEDED {
		in.Failure = &InputFailure{strings.TrimPrefix(from.GetState().String(), "TASK_STATE_"), f.GetReason(), f.GetMessage()}
	}
	return in
}

// load sets Result.
func (in *Input) load(ctx context.Context, from *pb.Input) (err error) {
	if in.Result = from.GetResult(); from.GetResultDownload() != nil {
		body := in.open(ctx)
		result := bytes.NewBuffer(make([]byte, 0, from.GetResultDownload().GetSizeBytes()+bytes.MinRead))
		_, err = result.ReadFrom(body)
		_ = body.Close() // it was only read
		in.Result = result.Bytes()
	}
	in.open = nil
	return err
}

// inputBody is a download whose errors ask for another attempt.
type inputBody struct {
	io.Reader
	io.Closer
	id string
}

func (b inputBody) Read(p []byte) (int, error) {
	n, err := b.Reader.Read(p)
	if err != nil && err != io.EOF { //nolint:errorlint // io.Reader promises this very value
		err = transferFailed("input "+b.id, err)
	}
	return n, err
}
