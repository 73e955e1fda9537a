package steps

import (
	"context"
	"errors"
	"fmt"
	"time"

	"reparto/worker/internal/failure"
	"reparto/worker/internal/journal"
	"reparto/worker/internal/standin"
)

// replay is the failure of an earlier pass, as this one gets it.
type replay struct {
	err error
	// copy is nil if err is the original.
	copy   *standin.Copy
	cancel journal.Cancel
	age    journal.Age
	// early means that the call's context had timed out then, and has not yet now.
	early bool
}

// panicText is the value of a panic, if that is no error. Its name is stored.
type panicText struct{ value any }

func (p panicText) Error() string { return fmt.Sprint(p.value) }

// PanicError returns the error that stands for the value of a panic.
func PanicError(value any) error {
	if err, ok := value.(error); ok {
		return failure.Finite(err)
	}
	return panicText{value}
}

// Recovering calls a handler like Handle, and returns its error or its panic.
func Recovering(handler func() error) (err error) {
	defer func() {
		if value := recover(); value != nil {
			err = fmt.Errorf("panic: %w", PanicError(value))
		}
	}()
	Handle(func() { err = handler() })
	return err
}

// panicAgain repeats the panic of a step where that is safe: the worker recovers one in the handler's goroutine, and a
// process that has the original has survived it. Otherwise the step returns it as an error.
func (p *replay) panicAgain(c *call) {
	if !c.origin.own() && p.copy != nil {
		return
	}
	text, isText := errors.AsType[panicText](p.err)
	switch {
	case !isText:
		panic(p.err)
	case p.copy == nil:
		panic(text.value)
	}
	panic(p.err.Error())
}

func copyOf(c *standin.Copy) *replay { return &replay{err: c.Err, copy: c} }

func (r *Run) place(c *call) standin.Place {
	return standin.Place{Function: r.host.Function, Task: r.host.TaskID + string(r.host.KeySeed), Step: c.name}
}

// recall returns the error of a recorded failure, the original if this process has it. It returns nil if the step
// must run again, since a copy won't do.
func (r *Run) recall(c *call, f *journal.Failure) *replay {
	if given := r.given[c.failureID]; given != nil {
		return new(*given)
	}
	place := r.place(c)
	original := r.host.Originals.Find(place, f.Error)
	if original == nil && f.Mode == journal.RunAgain && !f.Panicked {
		place.Step = ""
		original = r.host.Originals.Find(place, f.Error)
	}
	if original != nil {
		return &replay{err: original}
	}
	rebuilt := standin.Rebuild(f.Error, r.host.Originals)
	if f.Mode == journal.RunAgain && !rebuilt.Recognized() {
		return nil
	}
	return copyOf(rebuilt)
}

// replay returns the recorded failure of a call, or nil if the call must do its work. If a cancellation had ended the
// call, it first waits for that, and returns nil if none comes.
func (r *Run) replay(ctx context.Context, c *call, f *journal.Failure) *replay {
	r.mu.Lock()
	entry := *f
	p := r.recall(c, f)
	if p != nil && entry.Next == nil {
		r.expectOutcome(c)
	}
	r.mu.Unlock()
	if p == nil {
		return nil
	}
	p.cancel, p.age = entry.Cancel, entry.Age
	if entry.Cancel == journal.NotCancelled {
		return p
	}
	deadline, limited := ctx.Deadline()
	if limited && entry.Cancel == journal.TimedOut && entry.Mode == journal.Replay {
		p.early = time.Until(deadline) > journal.Patience // each pass would take that long
	}
	if !p.early {
		select {
		case <-ctx.Done():
		case <-r.host.Attempt.Done():
		case <-time.After(entry.Took + journal.Patience):
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if entry.Cancel == journal.Cancelled && ctx.Err() == nil {
		r.journal.Forget(c.failureID)
		r.order.Void(c.whole().id)
		return nil
	}
	if cause := context.Cause(ctx); cause != nil && standin.Text(cause) == standin.Text(p.err) {
		p.err, p.copy = cause, nil
	}
	return p
}
