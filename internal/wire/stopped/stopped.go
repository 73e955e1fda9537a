// Package stopped lets a worker learn that an operation of the SDK has given a handler its stop as an error. The
// handler may count that error as one bad item and go on, so its result may be only a part of the work.
//
// A handler's context has an Observer, and each operation passes its error through Note:
//
//	return stopped.Note(ctx, err)
package stopped

import (
	"context"
	"errors"
	"io"
	"time"
)

// Key is the key of a context's Observer.
type Key struct{}

// Observer is the attempt of a handler.
type Observer interface {
	// NoteStop gets the error of an operation whose context has ended. That context may have ended before the attempt,
	// as by the handler's own timeout. Any goroutine may call NoteStop.
	NoteStop(ctx context.Context, err error)
}

// IsObserved reports whether ctx belongs to a handler.
func IsObserved(ctx context.Context) bool { return ctx.Value(Key{}) != nil }

// Note returns err, which may be nil. If ctx belongs to a handler and has ended, Note first reports the error.
func Note(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	observer, isObserved := ctx.Value(Key{}).(Observer)
	if isObserved && HasEnded(ctx) {
		observer.NoteStop(ctx, err)
	}
	return err
}

const (
	// rounding is how much earlier than a context a peer may notice its deadline.
	rounding = time.Millisecond
	// patience limits the wait for a context of the user's own type, which may outlive its deadline.
	patience = time.Second
)

// HasEnded reports whether ctx has ended. A socket or a peer may notice a deadline just before the timer of ctx fires,
// so HasEnded waits for a deadline that is due.
func HasEnded(ctx context.Context) bool {
	end, limited := ctx.Deadline()
	if limited && time.Until(end) <= rounding {
		select {
		case <-ctx.Done():
		case <-time.After(patience):
		}
	}
	return ctx.Err() != nil
}

// Reader returns a reader that passes the errors of r through Note.
func Reader(ctx context.Context, r io.Reader) io.Reader { return reader{ctx, r} }

type reader struct {
	ctx context.Context
	r   io.Reader
}

func (r reader) Read(p []byte) (int, error) {
	n, err := r.r.Read(p)
	if errors.Is(err, io.EOF) {
		return n, err
	}
	return n, NoteFor(r.ctx, "Read of a payload or an input", err)
}
