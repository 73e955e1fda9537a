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

func anyFailedStep(r *task.Record) bool {
	for f := range failures(r) {
		if f.Step != "" {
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
//
// With hasFailedSteps, the step of each failure and the size of these come before that last number.
// Up to 0.4.0, a balancer reads the types and ignores the rest.
func appendErrorTypes(b []byte, r *task.Record, flags uint64) []byte {
	start := len(b)
	for f := range failures(r) {
		b = appendString(b, f.ErrorType)
	}
	if flags&hasFailedSteps != 0 {
		steps := len(b)
		for f := range failures(r) {
			b = appendString(b, f.Step)
		}
		b = binary.LittleEndian.AppendUint32(b, uint32(len(b)-steps))
	}
	return binary.LittleEndian.AppendUint32(b, uint32(len(b)-start))
}

// errorTypes sets the types and the steps of the failures that r has.
func (d *Decoder) errorTypes(r *task.Record, flags uint64, want Parts) {
	if want != All {
		if !r.State.Terminal() {
			return // a listing shows no type, and a store may have put more behind the value
		}
		d.skipToSized(0)
	}
	for f := range failures(r) {
		f.ErrorType = d.name()
	}
	if flags&hasFailedSteps != 0 {
		if want != All { // it has not read the types of the attempts
			d.skipToSized(errorTypesSize)
		}
		for f := range failures(r) {
			f.Step = d.name()
		}
		d.take(errorTypesSize)
	}
	d.take(errorTypesSize)
}

// skipToSized goes to a part that is followed by its size, and then by the given number of bytes.
func (d *Decoder) skipToSized(behind int) {
	end := len(d.b) - behind - errorTypesSize
	if end < 0 || uint64(binary.LittleEndian.Uint32(d.b[end:])) > uint64(end) {
		d.fail()
		return
	}
	d.b = d.b[end-int(binary.LittleEndian.Uint32(d.b[end:])):]
}
