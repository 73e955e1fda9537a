package worker

import "context"

// StepKey returns an idempotency key for the step whose function has this context: 32 hexadecimal digits. Give it to
// a provider, so that a step which is interrupted before its save has its effect once.
//
//	receipt, err := worker.Step(ctx, "charge", func(ctx context.Context) (string, error) {
//		key, err := worker.StepKey(ctx)
//		if err != nil {
//			return "", err
//		}
//		return bank.Charge(ctx, key, amount)
//	})
//
// The key stays the same across crashes, tries and retries. It changes with a retry from a name, and for a new task
// with an old ID. Outside a step, the error is a *StepError.
func StepKey(ctx context.Context) (string, error) {
	run, err := runOf(ctx, "")
	if err != nil {
		return "", err
	}
	return run.Key(ctx)
}
