package typed

import (
	"cmp"
	"context"
	"maps"

	"reparto/client"
	"reparto/gen/reason"
	"reparto/internal/wire/jsonstring"
	"reparto/internal/wire/optional"
	"reparto/worker"
	"reparto/worker/internal/steps"
)

// Child is a worker.Child whose result is an Out. worker.WaitAll and worker.WaitAny take it; to wait
// for children of different types, pass them the embedded values.
type Child[Out any] struct{ worker.Child }

// Result decodes what worker.Child.Result returns. A result that is no Out is STEP_VALUE_INVALID. With
// OmitResult, it is the zero value.
func (c Child[Out]) Result(ctx context.Context) (Out, error) {
	result, err := c.Child.Result(ctx)
	return childResult[Out](ctx, c.Name, result, err)
}

// Start starts a child of the handler's task, as worker.Start does. A manual child is marked as a question whose
// answer must be JSON, unless Out is struct{}.
func (f Function[In, Out]) Start(
	ctx context.Context, name string, in In, options ...worker.ChildTask,
) (c Child[Out], err error) {
	t := optional.Merge(options)
	if t, err = f.childTask(name, in, t); err == nil {
		c.Child, err = worker.Start(ctx, name, t)
	}
	return c, err
}

// StartAll starts a child for each payload, as worker.StartAll does.
func (f Function[In, Out]) StartAll(
	ctx context.Context, name string, in []In, options ...worker.ChildTask,
) (children []Child[Out], err error) {
	t := optional.Merge(options)
	tasks := make([]worker.ChildTask, len(in))
	for i := range in {
		if tasks[i], err = f.childTask(name, in[i], t); err != nil {
			return nil, err
		}
	}
	return startAll[Out](ctx, name, tasks)
}

func startAll[Out any](ctx context.Context, name string, tasks []worker.ChildTask) (children []Child[Out], _ error) {
	started, err := worker.StartAll(ctx, name, tasks)
	for _, c := range started {
		children = append(children, Child[Out]{c})
	}
	return children, err
}

// Call starts a child and returns its result, as worker.Call does.
func (f Function[In, Out]) Call(
	ctx context.Context, name string, in In, options ...worker.ChildTask,
) (out Out, err error) {
	t := optional.Merge(options)
	if t, err = f.childTask(name, in, t); err != nil {
		return out, err
	}
	result, err := worker.Call(ctx, name, t)
	return childResult[Out](ctx, name, result, err)
}

// OnAbort registers a clean-up, as worker.OnAbort does.
func (f Function[In, Out]) OnAbort(ctx context.Context, name string, in In, options ...worker.ChildTask) error {
	t, err := f.childTask(name, in, optional.Merge(options))
	if err != nil {
		return err
	}
	return worker.OnAbort(ctx, name, t)
}

// answerFormat is the key in a question's metadata that names the format of the answer, for the console.
const answerFormat = "answer-format"

func (f Function[In, Out]) childTask(name string, in In, t worker.ChildTask) (worker.ChildTask, error) {
	payload, err := f.encode(in, t.Function, t.Payload)
	if err != nil {
		return t, steps.Misuse(name, reason.StepValueInvalid, err.Error())
	}
	t.Function, t.Payload, t.Metadata = f.name, payload, jsonstring.Marked(t.Metadata, payload)
	f.defaults.fill(&t.MaxAttempts, &t.Priority, &t.AttemptTimeout)
	t.Backoff = cmp.Or[client.Backoff](t.Backoff, f.defaults.Backoff)
	if _, chosen := t.Metadata[answerFormat]; t.Manual && !t.OmitResult && !chosen && !isEmpty(*new(Out)) {
		metadata := map[string]string{answerFormat: "json"}
		maps.Copy(metadata, t.Metadata)
		t.Metadata = metadata
	}
	return t, nil
}

func childResult[Out any](ctx context.Context, name string, result []byte, err error) (none Out, _ error) {
	if err != nil || len(result) == 0 && (isEmpty(none) || steps.RunIn(ctx).OmitsResult(name)) {
		return none, err
	}
	return steps.DecodeResult[Out](steps.RunIn(ctx), name, result)
}
