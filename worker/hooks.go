package worker

import (
	"context"
	"errors"
	"fmt"
)

// withHooks calls work between Options.OnStart and Options.OnStop.
func (o *Options) withHooks(ctx context.Context, work func() error) error {
	if o.OnStart != nil {
		if err := o.OnStart(ctx); err != nil {
			return fmt.Errorf("worker: OnStart: %w", err)
		}
	}
	var err error
	if ctx.Err() == nil {
		err = work()
	}
	if o.OnStop != nil {
		if failed := o.OnStop(context.WithoutCancel(ctx)); failed != nil {
			err = errors.Join(err, fmt.Errorf("worker: OnStop: %w", failed))
		}
	}
	return err
}
