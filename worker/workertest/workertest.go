// Package workertest lets a unit test call a handler without a worker or a balancer.
//
//	ctx, out := workertest.Context(t.Context())
//	result, err := resize(ctx, worker.Task{ID: "t", Attempt: 1, Payload: p})
//	percent, _ := out.Progress()
//
// Steps and checkpoints work with that context. To test a handler that waits, or continues after a
// failure, use a Run.
//
// client.FromContext returns nil for such a context: test a handler that enqueues with repartotest.
//
// # Tests
//
// workertest.Context records a handler's output. workertest.Run tests a workflow, and has methods for signals, time,
// clean-ups and retries. For a typed definition such as Onboard, pass its handler to the method Call, with the payload
// as JSON:
//
//	result, err := run.Call(ctx, Onboard.Handlers(onboard)[Onboard.Name()], worker.Task{Payload: payload})
package workertest

import (
	"context"

	"reparto/worker"
	"reparto/worker/internal/output"
)

// Output is what a handler has sent so far. Its methods may be called while the handler runs.
type Output struct{ recorder output.Recorder }

// Context returns a context for a handler, which ends with parent, and the handler's output.
func Context(parent context.Context) (context.Context, *Output) {
	o := &Output{}
	ctx := o.recorder.In(parent)
	return new(Run).begin(ctx, worker.Task{ID: "task"}).In(ctx), o
}

// Data returns all data of worker.Emit, joined. Like a reader, it discards that of a step which has emitted again.
func (o *Output) Data() []byte { return o.recorder.Recorded().Data }

// Lines returns the lines of worker.Log, and those of worker.Logger in slog's text format.
func (o *Output) Lines() []string { return o.recorder.Recorded().Lines }

// Progress returns the last report of worker.ReportProgress.
func (o *Output) Progress() (percent float64, message string) {
	r := o.recorder.Recorded()
	return r.Percent, r.Message
}
