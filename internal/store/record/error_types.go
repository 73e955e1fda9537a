package record

import (
	"encoding/binary"
	"iter"

	"reparto/internal/core/task"
)

// failures yields the failure of the outcome, and then those of the attempts.
func failures(r *task.Record) iter.Seq[*task.Failure] {
	return func(yield func(*task.Failure) bool) {
		if f := r.Outcome.Failure; f != nil && !yield(f) {
			return
		}
		for i := range r.Attempts {
			if f := r.Attempts[i].Failure; f != nil && !yield(f) {
				return
			}
		}
	}
}

func anyErrorType(r *task.Record) bool {
	for f := range failures(r) {
		if f.ErrorType != "" {
			return true
		}
	}
	return false
}

// errorTypesSize is the size of the number that follows the types, in bytes.
const errorTypesSize = 4

// appendErrorTypes appends the type of each failure, and then the size of them all. They must end
// the value of a finished task: a listing finds them from there, without decoding the attempts.
//
// They are no tagged field, because 0.2.0 could then not read a task that merely failed, and 0.3.0
// would keep the types of failures that it has replaced. Both ignore this part, and drop it when
// they change the task.
func appendErrorTypes(b []byte, r *task.Record) []byte {
	start := len(b)
	for f := range failures(r) {
		b = appendString(b, f.ErrorType)
	}
	return binary.LittleEndian.AppendUint32(b, uint32(len(b)-start))
}

// errorTypes sets the types of the failures that r has.
func (d *Decoder) errorTypes(r *task.Record, want Parts) {
	if want != All {
		if !r.State.Terminal() {
			return // a listing shows no type, and a store may have put more behind the value
		}
		end := len(d.b) - errorTypesSize
		if end < 0 || uint64(binary.LittleEndian.Uint32(d.b[end:])) > uint64(end) {
			d.fail()
			return
		}
		d.b = d.b[end-int(binary.LittleEndian.Uint32(d.b[end:])):]
	}
	for f := range failures(r) {
		f.ErrorType = d.name()
	}
	d.take(errorTypesSize)
}
