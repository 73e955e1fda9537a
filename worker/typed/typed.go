// Package typed defines a function once, with the types of its payload and result, for its clients
// and its workers. Both are encoded as JSON, so the other side may be in any language.
//
// A Job is background work, which is retried for hours. DefineJobWithResult gives it a result:
//
//	var Welcome = typed.DefineJob[User]("mail.welcome")
//
//	worker.Serve(ctx, "", Welcome.Handlers(welcome))
//	id, err := Welcome.Enqueue(ctx, c, user) // or EnqueueTx, or Schedule
//
// A Function has a result, and the defaults of a remote call:
//
//	var Resize = typed.Define[Image, Thumb]("resize") // in a package that both import
//
//	worker.Serve(ctx, "", Resize.Handlers(resize))
//	thumb, err := Resize.Run(ctx, c, Image{URL: url})
package typed

import (
	"cmp"
	"context"
	"fmt"
	"reflect"

	"reparto/client"
	"reparto/internal/wire/callwait"
	"reparto/internal/wire/jsonstring"
	"reparto/internal/wire/optional"
	"reparto/internal/wire/warn"
	"reparto/worker"

	"reparto/internal/wire/argument"
)

// Function is a function that takes an In and returns an Out.
//
// Its methods for clients may take a task with further options, and set its Function and Payload. Several
// such tasks are merged like Options, as are those for a child. The methods block and fail as those of
// client.Client do. They also fail if the task names another function or has a payload, if the payload
// can't be encoded, or if the result can't be decoded.
//
// The errors of its handler, also those of steps, are final without a worker.RetryPolicy, whatever MaxAttempts is.
type Function[In, Out any] struct {
	name     string
	defaults Defaults
}

// Define returns the function with this name.
func Define[In, Out any](name string) Function[In, Out] {
	warn.Define(name, warn.Signature{HasArgument: hasValue[In](), HasResult: hasValue[Out]()})
	return Function[In, Out]{name: name}
}

// hasValue is false for None and other structs without fields.
func hasValue[T any]() bool {
	t := reflect.TypeFor[T]()
	return t.Kind() != reflect.Struct || t.NumField() > 0
}

// Name returns the function's name.
func (f Function[In, Out]) Name() string { return f.name }

// Handlers returns h as the handler of the function, as worker.JSON does. worker.Merge combines
// those of several functions.
func (f Function[In, Out]) Handlers(h func(ctx context.Context, t worker.Task, in In) (Out, error)) worker.Handlers {
	return worker.Handlers{f.name: worker.JSON(h)}
}

// Submit submits a task and returns its result.
func (f Function[In, Out]) Submit(
	ctx context.Context, c *client.Client, in In, options ...client.Task,
) (out Out, err error) {
	t := optional.Merge(options)
	if t.Payload, err = f.encode(in, t.Function, t.Payload); err != nil {
		return out, err
	}
	t.Function, t.Metadata = f.name, jsonstring.Marked(t.Metadata, t.Payload)
	f.defaults.fill(&t.MaxAttempts, &t.Priority, &t.AttemptTimeout)
	return f.Result(c.Submit(ctx, t))
}

// Enqueue stores a task and returns its ID, for Wait.
func (f Function[In, Out]) Enqueue(
	ctx context.Context, c *client.Client, in In, options ...client.DurableTask,
) (id string, err error) {
	t, err := f.Task(in, options...)
	if err != nil {
		return "", err
	}
	return c.Enqueue(ctx, t)
}

// Run stores a task and returns its result.
func (f Function[In, Out]) Run(
	ctx context.Context, c *client.Client, in In, options ...client.DurableTask,
) (out Out, err error) {
	t, err := f.Task(in, options...)
	if err != nil {
		return out, err
	}
	return f.Result(c.Run(ctx, t))
}

// Wait returns the result of an enqueued task, which must be one of this function.
func (f Function[In, Out]) Wait(ctx context.Context, c *client.Client, id string) (Out, error) {
	defer callwait.Begin(ctx, f.name)()
	return f.Result(c.Wait(ctx, id))
}

// Task returns the options with the function and the payload, for calls such as EnqueueAll and Chain.
func (f Function[In, Out]) Task(in In, options ...client.DurableTask) (client.DurableTask, error) {
	t := merge(Options{}, options)
	payload, err := f.encode(in, t.Function, t.Payload)
	t.Function, t.Payload, t.Metadata = f.name, payload, jsonstring.Marked(t.Metadata, payload)
	f.defaults.fill(&t.MaxAttempts, &t.Priority, &t.AttemptTimeout)
	t.Backoff = cmp.Or(t.Backoff, f.defaults.Backoff)
	return t, err
}

// Result decodes what any call has returned for a task of this function. If err is not nil, it
// returns that.
func (f Function[In, Out]) Result(o client.Outcome, err error) (Out, error) {
	var out, none Out
	if err != nil {
		return none, err
	}
	if len(o.Result) == 0 && isEmpty(out) { // a handler in another language has returned nothing
		return none, nil
	}
	if err := argument.Decode(o.Result, &out); err != nil {
		return none, fmt.Errorf("decode the result of task %s as that of %s: %w", o.TaskID, f.name, err)
	}
	return out, nil
}

func isEmpty(v any) bool {
	_, empty := v.(struct{})
	return empty
}

func (f Function[In, Out]) encode(in In, function string, payload []byte) ([]byte, error) {
	if function != "" && function != f.name || len(payload) > 0 {
		return nil, fmt.Errorf("the task for %s has a function or a payload of its own: leave both empty", f.name)
	}
	encoded, err := argument.Encode(in)
	if err != nil {
		return nil, fmt.Errorf("encode the payload of %s: %w", f.name, err)
	}
	return encoded, nil
}
