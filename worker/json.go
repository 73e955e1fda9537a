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
//
// # Unexported fields
//
// A struct such as Money, whose only field is the unexported cents, would arrive as zero. So the SDK refuses it: as a
// whole value, as an element, and in any exported field that your own module declares. Export the fields, give the type
// MarshalJSON and UnmarshalJSON, or tag the field with json:"-". With only one of these methods, the type can go only
// one way, so a step needs both. The types of package sync pass, and so do the fields of other modules, such as
// ResultMetadata in the outputs of the AWS SDK.
//
//   - In an argument, or a signal that you send: the call returns an error, and sends nothing.
//   - In a handler's result: worker.JSON, or the method Handlers of a definition, panics.
//   - In a step's value, or a checkpoint: the attempt fails with STEP_VALUE_INVALID before the step's function runs. A
//     job is retried, so it continues once you have mended the type. A value that is already saved replays.
//   - In a payload, an input or a call's result that you receive: decoding fails if the struct would drop its data.
//
// For a result or a step, the SDK checks only the declared type, since the work is done once there is a value. It does
// not see a struct inside an any there.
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
