package worker

import "context"

// Do is Step for a function without a result.
//
//	err := worker.Do(ctx, "ship", func(ctx context.Context) error { return ship(ctx, order) })
func Do(ctx context.Context, name string, f func(context.Context) error) error {
	return DoWith(ctx, name, StepOptions{}, f)
}

// DoWith is StepWith for a function without a result.
func DoWith(ctx context.Context, name string, o StepOptions, f func(context.Context) error) error {
	// As any, it accepts whatever an earlier version of the handler has saved under this name.
	_, err := StepWith(ctx, name, o, func(ctx context.Context) (any, error) { return nil, f(ctx) })
	return err
}
