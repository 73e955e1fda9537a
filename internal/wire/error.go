package wire

import (
	"slices"

	pb "reparto/gen/reparto/v1"
)

// Errors are rare until the balancer is overloaded. Then most outcomes are errors, and
// nearly all of these are equal. So an error that is repeated within a message is encoded
// once and copied, and decoded once and shared.

// encodedError is the last error that was encoded, with its bytes.
type encodedError struct {
	error *pb.Error
	b     []byte // a copy, since the message's own bytes may still move
}

// errorHint is the last error whose hint was computed.
type errorHint struct {
	error *pb.Error
	hint  int
}

func (w *writer) hintOfSharedError(e *pb.Error) int {
	if e != w.hinted.error {
		w.hinted = errorHint{e, 4 + w.hintOfError(e)}
	}
	return w.hinted.hint
}

func (w *writer) sharedError(field uint64, e *pb.Error) {
	if e != w.last.error {
		own := writer{b: slices.Grow(w.last.b[:0], w.hintOfSharedError(e))}
		own.writeError(e)
		w.last, w.useLibrary = encodedError{e, own.b}, w.useLibrary || own.useLibrary
	}
	w.length(field, len(w.last.b))
	w.b = append(w.b, w.last.b...)
}

// decodedError is the last error that was decoded, with its bytes.
type decodedError struct {
	error *pb.Error
	b     []byte
}

func (d *decoder) sharedError(to **pb.Error, b []byte) {
	if *to != nil { // the field is repeated: the library merges both errors
		d.useLibrary = true
		return
	}
	if d.last.error != nil && string(b) == string(d.last.b) {
		*to = d.last.error
		return
	}
	e := &pb.Error{}
	*to, d.last = e, decodedError{e, b}
	d.readError(e, b)
}
