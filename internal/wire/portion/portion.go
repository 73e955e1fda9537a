// Package portion sizes the calls of a store that may be slow. A call that has run out of time would do so again at
// the same size, and the work behind it would wait for ever. So the next call is smaller, and later ones grow again.
//
//	rows := portion.NewSize(16, 1000, 10*time.Second)
//	err := rows.Do(ctx, func(ctx context.Context, most int) (int, error) { return deleteOld(ctx, most) })
//	err = portion.Each(ctx, rows, ids, func(ctx context.Context, some []string) error { return read(ctx, some) })
package portion

import (
	"context"
	"errors"
	"sync"
	"time"
)

// LeastRows is the usual least size of a call that is measured in rows. If a store can't handle so few in time, their
// number is not the cause.
const LeastRows = 16

// memory is how long a timeout is remembered.
const memory = 5 * time.Minute

// Size is how much one call may do, in a unit of the caller's choice. It begins at its maximum. A timeout cuts it to a
// quarter of what that call had, and each full call that takes less than a quarter of the time limit doubles it. So it
// settles where calls take up to half of the limit, and is back at its maximum a few calls after an outage.
//
// Its methods may be called concurrently.
type Size struct {
	least, most int
	limit       time.Duration

	mu   sync.Mutex // guards what follows
	size int        // from least to ceiling
	// ceiling is below most if growth has led to another timeout, as with a store that is throttled beyond some amount.
	ceiling int
	lateAt  time.Time // of the last timeout
	grown   bool      // size has grown since then
}

// NewSize returns a Size from least to most, for calls that have the given time limit.
func NewSize(least, most int, limit time.Duration) *Size {
	return &Size{least: min(least, most), most: most, limit: limit, size: most, ceiling: most}
}

// Get returns the size for the next call.
func (s *Size) Get() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.size
}

// Note records the result of a call that had this amount to do. Only a timeout makes the Size smaller; see TimedOut.
func (s *Size) Note(amount int, took time.Duration, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case err == nil:
		s.succeeded(amount, took)
	case TimedOut(err) && amount > s.least:
		smaller := max(amount/4, s.least)
		if s.grown && time.Since(s.lateAt) < memory {
			s.ceiling = min(s.ceiling, max(amount/2, s.least))
		}
		s.size, s.lateAt, s.grown = min(s.size, smaller), time.Now(), false
	}
}

func (s *Size) succeeded(amount int, took time.Duration) {
	full := amount > s.size/2
	// The ceiling stays while the calls are full, because a timeout may make the caller begin its backlog again.
	if !full && s.ceiling < s.most && time.Since(s.lateAt) >= memory {
		s.ceiling = s.most
	}
	if full && took < s.limit/4 && s.size < s.ceiling {
		s.size, s.grown = min(2*amount, s.ceiling), true
	}
}

// Do calls call with the present size and the time limit, and notes the result. call returns how much it has done, or
// after an error how much it has tried. If ctx ends first, that says nothing about the store.
func (s *Size) Do(ctx context.Context, call func(ctx context.Context, size int) (amount int, _ error)) error {
	limited, cancel := context.WithTimeout(ctx, s.limit)
	defer cancel()
	began := time.Now()
	amount, err := call(limited, s.Get())
	switch {
	case ctx.Err() != nil:
	case err != nil && limited.Err() != nil: // a driver may report that in its own way
		s.Note(amount, s.limit, limited.Err())
	default:
		s.Note(amount, time.Since(began), err)
	}
	return err
}

// Amount returns the amount of a call that has asked for up to size things, and got so many. After an error that is
// unknown, so size counts.
func Amount(got, size int, err error) int {
	if err != nil {
		return size
	}
	return got
}

// Insist is like Do, but repeats a call that has timed out, for as long as that makes it smaller. It is for callers
// that would not try again soon.
func (s *Size) Insist(ctx context.Context, call func(ctx context.Context, size int) (amount int, _ error)) error {
	for {
		before := s.Get()
		err := s.Do(ctx, call)
		if err == nil || s.Get() >= before {
			return err
		}
	}
}

// Each passes the items to call in portions, each with a time limit of its own. It stops at the first error.
func Each[T any](ctx context.Context, s *Size, items []T, call func(ctx context.Context, some []T) error) (err error) {
	for len(items) > 0 && err == nil {
		err = s.Do(ctx, func(ctx context.Context, size int) (int, error) {
			n := min(size, len(items))
			some := items[:n:n]
			items = items[n:]
			return n, call(ctx, some)
		})
	}
	return err
}

// Collect is like Each, and returns what the calls have returned; nothing after an error.
func Collect[T, R any](
	ctx context.Context, s *Size, items []T, call func(ctx context.Context, some []T) ([]R, error),
) (all []R, _ error) {
	err := Each(ctx, s, items, func(ctx context.Context, some []T) error {
		found, err := call(ctx, some)
		if all == nil {
			all = found
		} else {
			all = append(all, found...)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return all, nil
}

// TimedOut reports whether a time limit has ended a call: that of its context, or one of the store. An error says so
// with a method Timeout, as context.DeadlineExceeded does.
func TimedOut(err error) bool {
	var timed interface{ Timeout() bool }
	return errors.Is(err, context.DeadlineExceeded) || errors.As(err, &timed) && timed.Timeout()
}
