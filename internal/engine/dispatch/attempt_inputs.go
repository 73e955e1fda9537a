package dispatch

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"reparto/internal/core/balance"
	"reparto/internal/core/task"
	"reparto/internal/engine/waits"
)

// The inputs of a task are only in the store, in its notes. They are read for each attempt, like a
// payload that is not in memory; see attempt_fetch.go.

// Input is the outcome of a dependency, or a child, for a worker.
type Input struct {
	task.Input
	// Name is that of a child.
	Name string
	// Digest is the task.Parent.Digest of a child; 0: unknown.
	Digest uint64
	// Ended and Unseen are as in ledger.Child.
	Ended  time.Time
	Unseen bool
	// Download says where the worker gets Blob.
	Download *Download
}

// InputBytes returns about what inputs add to an assignment.
func InputBytes(inputs []Input) (n int) {
	for i := range inputs {
		n += inputs[i].Bytes() + len(inputs[i].Name)
	}
	return n
}

// contentBytes returns the size of the payload, the inputs, the steps and the run journal.
func (a *Assignment) contentBytes() int {
	return len(a.Payload) + InputBytes(a.Inputs) + StepBytes(a.Steps) + task.JournalBytes(a.Journal...) + a.More.bytes()
}

// neededNotes returns the dependencies of an assigned task if its worker gets their outcomes, or if these
// may have changed. Otherwise it returns nil.
func neededNotes(e *balance.Effect) *task.After {
	if a := e.Task.After; a != nil && (a.Pipe || a.Always || e.Session.Notes) {
		return a
	}
	return nil
}

// readInputs gives an assignment its inputs, or with After.Pipe its payload.
func (d *Dispatcher) readInputs(ctx context.Context, f *fetch) error {
	a, after := &f.a, f.after
	notes, err := d.readNotes(ctx, f, task.DependencyNotes(a.TaskID))
	if err != nil {
		return err
	}
	inputs, err := task.ParseInputs(notes, after.Count)
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(inputs, func(in task.Input) bool { return in.State == task.None }); i >= 0 {
		return fmt.Errorf("%w: the store lacks the outcome of its dependency %s", task.ErrDamagedNotes, inputs[i].TaskID)
	}
	if after.Pipe {
		a.Payload, a.Blob = inputs[0].Result, inputs[0].Blob
		a.Metadata = inputs[0].PayloadMetadata(a.Metadata)
		return nil
	}
	if f.run == nil || !f.run.continues { // a handler that continues gets the inputs with which it began
		f.outdated, err = d.outdatedInputs(ctx, a.TaskID, inputs)
	}
	if err != nil || !f.ses.core.Notes {
		return err
	}
	a.Inputs = make([]Input, len(inputs))
	for i := range inputs {
		a.Inputs[i].Input = inputs[i]
	}
	f.ses.fitMessages(a)
	return nil
}

// fitMessages cuts the messages of failures among the inputs, if the assignment is too large for the session.
func (s *session) fitMessages(a *Assignment) {
	room := s.d.messageRoom(s.core)
	room -= a.contentBytes() - task.JournalBytes(a.Journal...) // the run journal has a limit of its own
	var failed []task.Input                                    // they share their Failure with the originals
	for i := range a.Inputs {
		if in := &a.Inputs[i]; in.Failure != nil {
			failed, room = append(failed, in.Input), room+in.Bytes()
		}
	}
	task.FitMessages(failed, room)
}

// outdatedInputs returns the failures among the inputs of a task whose dependencies were retried since.
func (d *Dispatcher) outdatedInputs(ctx context.Context, id string, inputs []task.Input) (outdated []balance.OutdatedInput, _ error) {
	ids, places := []string{id}, []int{-1}
	for i := range inputs {
		if inputs[i].Failure != nil {
			ids, places = append(ids, inputs[i].TaskID), append(places, i)
		}
	}
	if len(ids) == 1 {
		return nil, nil
	}
	var seen []waits.Sighting
	for part := range slices.Chunk(ids, lookStep) {
		some, err := (holder{d}).Look(ctx, part)
		if err != nil {
			return nil, err
		}
		seen = append(seen, some...)
	}
	for i := 1; i < len(seen); i++ {
		if s, in := seen[i], &inputs[places[i]]; s.Exists && s.Owner == seen[0].Owner && in.Outdated(s.Stored) {
			outdated = append(outdated, balance.OutdatedInput{Index: places[i], TaskID: in.TaskID, Bytes: in.LeastBytes()})
		}
	}
	return outdated, nil
}

var errInputsOutdated = errors.New("a dependency was retried")

// awaitAgain takes back an assignment that has outdated inputs, and reports whether it did. The caller
// holds d.mu.
func (d *Dispatcher) awaitAgain(f *fetch) bool {
	if len(f.outdated) == 0 {
		return false
	}
	ref, _ := d.state.Find(f.a.TaskID)
	d.undoFetch(d.now(), f, errInputsOutdated, readRetryPause)
	d.state.Dependencies.AwaitAgain(d.now(), ref, f.outdated)
	d.settle()
	return true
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
