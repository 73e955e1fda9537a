package worker

import (
	"context"
	"fmt"
	"reflect"

	"reparto/gen/reason"
	"reparto/internal/wire/argument"
	"reparto/worker/internal/failure"
	"reparto/worker/internal/steps"
)

// JSON returns a Handler that decodes each payload as JSON into an In, calls f, and
// encodes its result. If the payload can't be decoded, the task fails with reason
// INVALID_PAYLOAD and f is not called. If the task has saved something, a job or a RetryPolicy
// retries that, so that a rollback helps. Errors of f have the same effect as those of any
// Handler. client.SubmitJSON is the counterpart for clients. If In is any, or a struct without
// fields, the payload may be empty.
//
// JSON panics if an Out can hold a struct with only unexported fields, whose data the result would lose.
//
//	worker.Handlers{"resize": worker.JSON(func(ctx context.Context, t worker.Task, in Image) (Thumb, error) { … })}
func JSON[In, Out any](f func(ctx context.Context, t Task, in In) (Out, error)) Handler {
	if err := argument.Check[*Out](); err != nil {
		panic(fmt.Sprintf("worker: a handler can't return a %v: %v", reflect.TypeFor[Out](), err))
	}
	needsAddress := argument.Check[Out]() != nil // a method with a pointer receiver encodes a part of it
	optional := needsNoValue(reflect.TypeFor[In]())
	return func(ctx context.Context, t Task) ([]byte, error) {
		var in In
		if err := argument.Decode(t.Payload, &in); err != nil && !(optional && len(t.Payload) == 0) {
			misfit := steps.Misfit[In](err) + ": the payload does not fit the handler's type"
			invalid := failure.Error{Reason: string(reason.InvalidPayload), Misfit: misfit}
			if steps.RunIn(ctx).HasHistory() { // other code has read this payload before
				invalid.Rollback = misfit + ": " + steps.RollbackAdvice
			}
			return nil, failure.Wrap(err, invalid)
		}
		out, err := f(ctx, t, in)
		if err != nil {
			return nil, err
		}
		if needsAddress {
			return encodeResult(ctx, new(out))
		}
		return encodeResult(ctx, out)
	}
}

func needsNoValue(t reflect.Type) bool {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t == reflect.TypeFor[any]() || t.Kind() == reflect.Struct && t.NumField() == 0
}
