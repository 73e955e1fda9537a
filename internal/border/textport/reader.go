package textport

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"time"
)

var (
	// errSlow ends the connection of a peer that did not complete a message in time.
	errSlow = errors.New("message not finished within the limit")
	// errStopped is the result of next after stop.
	errStopped = errors.New("reading was stopped")
)

// reader reads messages from one connection. A message is complete at a line feed, at
// the end of input, or if it is well-formed without a line feed and the peer has been
// silent for a while.
type reader struct {
	conn  net.Conn
	frame framer
	// quiet is the length of that silence; limit is the maximum time between the first
	// byte of a message and its end.
	quiet, limit time.Duration
	// terminated reports whether the last message ended with a line feed.
	terminated bool
	// started reports whether next has been called.
	started bool

	mu      sync.Mutex // guards the fields below and the connection's read deadline
	stopped bool
	armed   bool
}

func newReader(conn net.Conn, o *Options) *reader {
	return &reader{conn: conn, frame: framer{max: o.MaxLine}, quiet: o.Quiet, limit: o.MessageTimeout}
}

// next blocks until the next message that is not blank, and returns it without
// surrounding white space. The message is valid until the next call. Every error is
// final: io.EOF at the end of input, errOverlong, errSlow, errHTTP, errStopped, or the
// connection's own.
//
// The time limit for a partly received message starts again with each call, so only the
// time spent waiting for the peer counts.
func (r *reader) next() ([]byte, error) {
	if r.started {
		return r.message()
	}
	r.started = true
	return r.first()
}

// message is next without the check for HTTP.
func (r *reader) message() ([]byte, error) {
	var began time.Time
	for {
		if r.isStopped() {
			return nil, errStopped
		}
		line, ok, err := r.frame.line()
		if err != nil {
			return nil, fmt.Errorf("%w of %d bytes (--legacy-max-line)", err, r.frame.max)
		}
		if ok {
			began = time.Time{}
			if line = bytes.TrimSpace(line); len(line) > 0 {
				r.terminated = true
				return line, nil
			}
			continue
		}
		if len(r.frame.rest()) > 0 && began.IsZero() {
			began = time.Now()
		}
		whole, err := r.more(began)
		if err != nil && !errors.Is(err, io.EOF) {
			return nil, err
		}
		if whole || err != nil {
			if line := bytes.TrimSpace(r.frame.takeRest()); len(line) > 0 {
				r.terminated = false
				return line, nil
			}
		}
		if err != nil {
			return nil, err
		}
	}
}

// more reads once. began is the time of the unfinished message's first byte, or zero if
// there is none. whole is true if the peer is silent and the unfinished message counts
// as complete.
func (r *reader) more(began time.Time) (whole bool, err error) {
	if began.IsZero() {
		return false, r.read(time.Time{})
	}
	end := began.Add(r.limit)
	if time.Until(end) <= 0 {
		return false, fmt.Errorf("%w of %v", errSlow, r.limit)
	}
	err = r.read(earlier(time.Now().Add(r.quiet), end))
	if !errors.Is(err, os.ErrDeadlineExceeded) || r.isStopped() {
		return false, err
	}
	// The process may have been suspended when the deadline passed, while data was
	// already waiting. Read again with a new deadline before concluding that the peer
	// is silent.
	err = r.read(time.Now().Add(r.quiet / 10))
	if !errors.Is(err, os.ErrDeadlineExceeded) || r.isStopped() {
		return false, err
	}
	if selfContained(r.frame.rest()) {
		return true, nil
	}
	err = r.read(end)
	if errors.Is(err, os.ErrDeadlineExceeded) && !r.isStopped() {
		return false, fmt.Errorf("%w of %v", errSlow, r.limit)
	}
	return false, err
}

// read reads once, with a deadline; zero means none.
func (r *reader) read(deadline time.Time) error {
	r.mu.Lock()
	if r.stopped {
		r.mu.Unlock()
		return errStopped
	}
	if armed := !deadline.IsZero(); armed || r.armed {
		if err := r.conn.SetReadDeadline(deadline); err != nil {
			r.mu.Unlock()
			return err
		}
		r.armed = armed
	}
	r.mu.Unlock()
	n, err := r.conn.Read(r.frame.space())
	r.frame.filled(n)
	if n > 0 {
		return nil // the next read returns the error again
	}
	if err != nil && r.isStopped() {
		return errStopped
	}
	return err
}

// stop makes current and later calls of next return errStopped. Data that was read but
// not returned is lost. stop does not block, and may be called from any goroutine.
func (r *reader) stop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stopped = true
	_ = r.conn.SetReadDeadline(time.Unix(1, 0)) // fails only on a closed connection, where reads fail anyway
}

func (r *reader) isStopped() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.stopped
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}
