package worker

import (
	"context"

	"reparto/internal/wire/stopped"
	"reparto/worker/internal/steps"
)

// NoteStop implements stopped.Observer.
func (j *job) NoteStop(ctx context.Context, err error) {
	if !stopped.HasEnded(j) {
		return
	}
	j.gaveStop.Store(true)
	steps.RunIn(ctx).NoteStop(ctx, err)
}

// voidResult is called if the handler has returned a result. It returns the error that replaces that result, or nil
// if the result counts.
func (j *job) voidResult() error {
	if !j.gaveStop.Load() {
		return nil
	}
	j.answer.ResultRef = ""
	return context.Cause(j)
}
