package textport

import (
	"bytes"
	"errors"
)

// errOverlong means that a peer sent more bytes without a line feed than the limit
// allows.
var errOverlong = errors.New("line over the limit")

const (
	// firstBuffer is the initial size of a connection's read buffer: 10,000 idle
	// connections use 10 MB. Messages of old programs are rarely longer.
	firstBuffer = 1 << 10
	// keptBuffer is the size above which a buffer is released once all input is used.
	keptBuffer = 64 << 10
)

// framer splits a stream of bytes into lines. It has no notion of time: the caller
// decides whether a remainder without a line feed is complete.
//
//	n, err := conn.Read(f.space())
//	f.filled(n)
//	for line, ok, err := f.line(); ok; line, ok, err = f.line() { … }
//
// The lines do not depend on how the bytes were segmented.
type framer struct {
	// max is the maximum length of a line, in bytes without its line feed.
	max int
	// buf[start:] has been read but not yet returned as lines. buf[start:scanned]
	// contains no line feed.
	buf            []byte
	start, scanned int
}

// space returns the buffer for the next read. It is never empty if line was called
// until it returned no more lines. It invalidates all lines returned so far.
func (f *framer) space() []byte {
	if f.start == len(f.buf) {
		f.start, f.scanned, f.buf = 0, 0, f.buf[:0]
		if cap(f.buf) > keptBuffer {
			f.buf = nil
		}
	}
	if f.start > 0 && len(f.buf) == cap(f.buf) {
		n := copy(f.buf, f.buf[f.start:])
		f.scanned -= f.start
		f.start, f.buf = 0, f.buf[:n]
	}
	if len(f.buf) == cap(f.buf) {
		// At most one byte over the limit: that is enough to detect a line that is too
		// long, and leaves no room to accept one.
		size := min(max(firstBuffer, 2*cap(f.buf)), f.max+1)
		f.buf = append(make([]byte, 0, size), f.buf...)
	}
	return f.buf[len(f.buf):cap(f.buf)]
}

// filled records that n bytes were read into the buffer from space.
func (f *framer) filled(n int) { f.buf = f.buf[:len(f.buf)+n] }

// line returns the next line without its line feed; the line is valid until the next
// call of space. ok is false if no complete line is there yet. errOverlong is final.
func (f *framer) line() (line []byte, ok bool, err error) {
	i := bytes.IndexByte(f.buf[f.scanned:], '\n')
	if i < 0 {
		f.scanned = len(f.buf)
		if len(f.buf)-f.start > f.max {
			return nil, false, errOverlong
		}
		return nil, false, nil
	}
	end := f.scanned + i
	line = f.buf[f.start:end:end]
	f.start, f.scanned = end+1, end+1
	return line, true, nil
}

// rest returns the bytes after the last line feed without consuming them.
func (f *framer) rest() []byte { return f.buf[f.start:] }

// takeRest consumes the bytes after the last line feed and returns them as a line. The
// line is valid until the next call of space.
func (f *framer) takeRest() []byte {
	line := f.buf[f.start:]
	f.start, f.scanned = len(f.buf), len(f.buf)
	return line
}
