package worker

import (
	"context"

	"reparto/gen/reason"
	"reparto/internal/wire/jsonstring"
	"reparto/worker/internal/steps"

	"reparto/internal/wire/argument"
)

// BeginAgain starts the handler afresh with a new payload, under the task's ID. A handler that loops for long calls it
// every few dozen turns, so that its replays stay short. It always returns an error, which the handler must return:
// ErrSuspended, or a *StepError if it is refused.
//
//	return nil, worker.BeginAgain(ctx, state)
//
// The task forgets all names, checkpoints too, and its steps get new keys. Its children and clean-ups end as after a
// success. Its unread signals, its output and those who wait for it stay. A default time to live counts anew.
//
// Steps that run in other goroutines finish first. It can't be called inside a step.
func BeginAgain(ctx context.Context, payload []byte) error { return beginAgain(ctx, payload, "") }

func beginAgain(ctx context.Context, payload []byte, mark string) error {
	run, err := runOf(ctx, steps.BeginAgainName)
	if err != nil {
		return err
	}
	return run.BeginAgain(ctx, payload, mark)
}

// BeginAgainJSON is BeginAgain for a handler whose payload is JSON.
func BeginAgainJSON(ctx context.Context, payload any) error {
	encoded, err := argument.Encode(payload)
	if err != nil {
		return steps.Misuse(steps.BeginAgainName, reason.StepValueInvalid, "the payload can't be encoded: "+err.Error())
	}
	return beginAgain(ctx, encoded, jsonstring.Mark(encoded))
}
