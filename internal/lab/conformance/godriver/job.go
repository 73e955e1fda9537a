package godriver

import (
	"context"

	"reparto/client"
	"reparto/internal/lab/conformance/script"
	"reparto/worker/typed"
)

func (d *driver) enqueueJob(ctx context.Context, op script.Op) (id string, err error) {
	job := typed.DefineJob[[]string](op.Function, jobOptions(op.Definition))
	return job.Enqueue(ctx, d.client, []string{op.Payload}, jobOptions(op.Options))
}

func jobOptions(o script.JobOptions) typed.Options {
	return typed.Options{
		MaxAttempts:     o.MaxAttempts,
		Priority:        o.Priority,
		AttemptTimeout:  duration(o.AttemptTimeoutMs),
		TTL:             duration(o.TimeToLiveMs),
		Retention:       duration(o.RetentionMs),
		FailedRetention: duration(o.FailedRetentionMs),
		OnFinish:        client.Callback{Function: o.OnFinish},
		Backoff: typed.Backoff{
			Initial:    duration(o.Backoff.InitialMs),
			Maximum:    duration(o.Backoff.MaximumMs),
			Multiplier: o.Backoff.Multiplier,
			Jitter:     o.Backoff.Jitter,
		},
	}
}
