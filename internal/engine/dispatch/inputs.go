package dispatch

import (
	"context"
	"fmt"
	"slices"
	"time"

	"reparto/internal/core/balance"
	"reparto/internal/core/task"
)

// The inputs of a task are only in the store, in its notes. They are read for each attempt, like a
// payload that is not in memory; see fetch.go.

// Input is the outcome of a dependency, for a worker.
type Input struct {
	task.Input
	// Download says where the worker gets Blob.
	Download *Download
}

// InputBytes returns about what inputs add to an assignment.
func InputBytes(inputs []Input) (n int) {
	for i := range inputs {
		n += inputs[i].Bytes()
	}
	return n
}

// contentBytes returns the size of the payload and the inputs.
func (a *Assignment) contentBytes() int { return len(a.Payload) + InputBytes(a.Inputs) }

// neededNotes returns the dependencies of an assigned task if its worker gets their outcomes, and
// otherwise nil.
func neededNotes(e *balance.Effect) *task.After {
	if a := e.Task.After; a != nil && (a.Pipe || e.Session.Notes) {
		return a
	}
	return nil
}

// readInputs gives an assignment its inputs, or with After.Pipe its payload.
func (d *Dispatcher) readInputs(ctx context.Context, a *Assignment, after *task.After) error {
	notes, err := d.opt.Store.Notes(ctx, task.DependencyNotes(a.TaskID))
	if err != nil {
		return err
	}
	inputs, err := task.ParseInputs(notes[a.TaskID], after.Count)
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(inputs, func(in task.Input) bool { return in.State == task.None }); i >= 0 {
		return fmt.Errorf("the store lacks the outcome of its dependency %s", inputs[i].TaskID)
	}
	if after.Pipe {
		a.Payload, a.Blob = inputs[0].Result, inputs[0].Blob
		return nil
	}
	a.Inputs = make([]Input, len(inputs))
	for i := range inputs {
		a.Inputs[i].Input = inputs[i]
	}
	return nil
}

// usesBlobs reports whether the payload or an input is in the blob store.
func (a *Assignment) usesBlobs() bool {
	return a.Blob != nil || slices.ContainsFunc(a.Inputs, func(in Input) bool { return in.Blob != nil && in.Download == nil })
}

// signInputs gets a URL for each input that is in the blob store and has none.
func (d *Dispatcher) signInputs(ctx context.Context, a *Assignment) (err error) {
	for i := range a.Inputs {
		if in := &a.Inputs[i]; in.Blob != nil && in.Download == nil {
			if in.Download, err = d.opt.Blobs.Download(ctx, in.Blob, time.Until(a.Deadline)); err != nil {
				return fmt.Errorf("the result of its dependency %s: %w", in.TaskID, err)
			}
		}
	}
	return nil
}

// foreignInputs are the inputs of another balancer's task while it is being assigned.
type foreignInputs struct {
	task   balance.Ref
	inputs []Input
}

// settleWithInputs is settle after a foreign task was submitted. Such a task is assigned at once
// and never again, so the state need not hold its inputs. The caller holds d.mu.
func (d *Dispatcher) settleWithInputs(ref balance.Ref, inputs []Input) {
	d.delivery.foreign = foreignInputs{ref, inputs}
	d.settle()
	d.delivery.foreign = foreignInputs{}
}
