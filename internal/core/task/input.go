package task

import (
	"encoding/binary"
	"fmt"
	"time"

	"reparto/gen/reason"
	"reparto/internal/text/clip"
)

// Input is the content of a dependency's note: its ID, and later its outcome.
type Input struct {
	TaskID string
	State  State // None while the dependency is open
	Result []byte
	// Blob is the result if that is in the blob store; Result is then empty.
	Blob *Blob
	// JSONString is as in Outcome.
	JSONString bool
	// Failure has only Reason and Message. It is nil after a success.
	Failure *Failure
	// Dropped is the length of a Result that is only in the store.
	Dropped int
}

// DependencyNote returns the name of the note for the dependency with this index in After.IDs.
// The names ascend with the index.
func DependencyNote(index int) string { return fmt.Sprintf("a%04d", index) }

// DependencyNotes returns the query for the dependencies of tasks.
func DependencyNotes(taskIDs ...string) NoteQuery {
	return NoteQuery{TaskIDs: taskIDs, From: "a", Before: "b"}
}

// OpenNotes returns the first notes of a task that waits for these tasks.
func OpenNotes(ids []string) []Note {
	notes := make([]Note, len(ids))
	for i, id := range ids {
		notes[i] = OpenNote(i, id)
	}
	return notes
}

const (
	// maxCopiedMessage limits the message of a dependency's failure, in bytes.
	maxCopiedMessage = 1024
	// What an input adds to an assignment beside its content, and with a URL, in bytes.
	inputOverhead, downloadOverhead = 24, 1024
)

// Bytes returns about what the input adds to an assignment.
func (in *Input) Bytes() int {
	n := inputOverhead + len(in.TaskID) + len(in.Result) + in.Dropped
	if in.Blob != nil {
		n += downloadOverhead
	}
	if in.Failure != nil {
		n += len(in.Failure.Reason) + len(in.Failure.Message)
	}
	return n
}

// LeastBytes is Bytes without the message of a failure, which FitMessages may cut.
func (in *Input) LeastBytes() int {
	if in.Failure == nil {
		return in.Bytes()
	}
	return in.Bytes() - len(in.Failure.Message)
}

// FitMessages cuts the messages of failures to equal lengths, if the inputs have more than room bytes.
func FitMessages(inputs []Input, room int) {
	whole, messages, failures := 0, 0, 0
	for i := range inputs {
		if whole += inputs[i].Bytes(); inputs[i].Failure != nil {
			messages, failures = messages+len(inputs[i].Failure.Message), failures+1
		}
	}
	if whole <= room {
		return
	}
	for i := range inputs {
		if f := inputs[i].Failure; f != nil {
			f.Message = clip.Valid(f.Message, max(room-whole+messages, 0)/failures)
		}
	}
}

// Outdated reports whether the dependency was retried since its failure was copied. now is its record,
// or nil if it has no outcome.
func (in *Input) Outdated(now *Record) bool {
	if now == nil || !now.State.Terminal() {
		return in.Failure.Reason != string(reason.DependencyMissing) // else that wait was given up
	}
	f := now.input(true).Failure
	return now.State != in.State || f.Reason != in.Failure.Reason || f.Message != in.Failure.Message
}

// Ending is the outcome of a dependency, prepared once for all tasks that wait for it.
type Ending struct {
	TaskID string
	State  State
	Note   []byte // the body of their notes
	// Bytes is its least size as an input, and ResultBytes as the payload of a task with After.Pipe.
	Bytes, ResultBytes int
	// Cause is nil after a success.
	Cause *Cause
	// KeptUntil is when the retention of the dependency ends, by the wall clock; zero if it is missing.
	KeptUntil time.Time
	// Finished is Record.Finished; likewise.
	Finished time.Time
}

// Ending returns the outcome of a finished task for those that wait for it.
func (r *Record) Ending(omitResult bool) *Ending {
	e := r.input(omitResult).ending()
	if c := r.Cause(); c != nil {
		e.Cause = c
	}
	e.KeptUntil, e.Finished = r.ForgetAt, r.Finished
	return e
}

func (r *Record) input(omitResult bool) *Input {
	in := Input{TaskID: r.ID, State: r.State}
	if r.State != Succeeded {
		in.Failure = &Failure{Reason: r.Reason()}
		if f := r.Outcome.Failure; f != nil {
			in.Failure.Message = clip.Valid(f.Message, maxCopiedMessage)
		}
	} else if !omitResult {
		in.Result, in.Blob = r.Outcome.Result, r.Outcome.Blob
		in.JSONString = r.Outcome.JSONString
	}
	return &in
}

// MissingEnding returns the outcome of a dependency that does not exist any more.
func MissingEnding(id string) *Ending {
	f := &Failure{Reason: string(reason.DependencyMissing), Message: "the task was deleted before its outcome was copied"}
	return (&Input{TaskID: id, State: Failed, Failure: f}).ending()
}

// CycleEnding returns the outcome of a dependency that can't end before the task that waits for it.
func CycleEnding(id string) *Ending {
	f := &Failure{Reason: string(reason.DependencyMissing), Message: "since a retry or the reuse of an id, it can't run before this task has ended: retry this task"}
	return (&Input{TaskID: id, State: Failed, Failure: f}).ending()
}

// BlockedChildEnding is CycleEnding for a child.
func BlockedChildEnding(id string) *Ending {
	f := &Failure{Reason: string(reason.ChildBehindAncestor), Message: "through the order of a key or through dependencies, it waits for the task that waits for it"}
	return (&Input{TaskID: id, State: Failed, Failure: f}).ending()
}

// TooLarge replaces the outcome of a child that has succeeded, and for whose result its parent has no room.
func (e *Ending) TooLarge(why string) *Ending {
	in := Input{TaskID: e.TaskID, State: Failed, Failure: &Failure{Reason: ReasonResultTooLarge, Message: why}}
	failed := in.ending()
	failed.Finished = e.Finished
	return failed
}

// OutcomeBytes returns what the outcome of a child adds to Run.Bytes, from its size as an input.
func OutcomeBytes(id string, input int) int { return input - (&Input{TaskID: id}).Bytes() }

// OpenNote returns the note of a dependency that has no outcome.
func OpenNote(index int, id string) Note {
	return Note{DependencyNote(index), (&Input{TaskID: id}).encode()}
}

func (in *Input) ending() *Ending {
	e := &Ending{TaskID: in.TaskID, State: in.State, Note: in.encode(), Bytes: in.LeastBytes(), ResultBytes: len(in.Result)}
	if in.Blob != nil {
		e.ResultBytes = int(in.Blob.Size)
	}
	if f := in.Failure; f != nil {
		e.Cause = &Cause{TaskID: in.TaskID, State: in.State, Reason: f.Reason, Message: f.Message}
	}
	return e
}

// The forms of a dependency's note. It has its form, the state and the ID, then what the form
// names. Each text follows its length; a result takes the rest. The numbers are stored.
//
// For Input.JSONString, the length of the ID ends with a needless zero byte. Each release reads that
// varint as the same number, whereas 0.12.0 would take a further form for damage.
const (
	withResult  = 1
	withBlob    = 2 // key, size, SHA-256
	withFailure = 3 // reason, message
)

func (in *Input) encode() []byte {
	text := func(b []byte, s string) []byte { return append(binary.AppendUvarint(b, uint64(len(s))), s...) }
	b := make([]byte, 0, 5+len(in.TaskID)+len(in.Result))
	b = append(b, withResult, byte(in.State))
	b = binary.AppendUvarint(b, uint64(len(in.TaskID)))
	if in.JSONString {
		b[len(b)-1] |= 0x80 // another byte follows
		b = append(b, 0)
	}
	b = append(b, in.TaskID...)
	switch {
	case in.Failure != nil:
		b[0] = withFailure
		return text(text(b, in.Failure.Reason), in.Failure.Message)
	case in.Blob != nil:
		b[0] = withBlob
		return append(binary.BigEndian.AppendUint64(text(b, in.Blob.Key), uint64(in.Blob.Size)), in.Blob.SHA256[:]...)
	}
	return append(b, in.Result...)
}

// ParseInputs returns the dependencies of a task that has count of them, from the notes that
// DependencyNotes selects. The results refer to the memory of the notes.
func ParseInputs(notes []Note, count int) ([]Input, error) {
	if len(notes) != count {
		return nil, fmt.Errorf("%w: the store has %d of its %d dependencies", ErrDamagedNotes, len(notes), count)
	}
	inputs := make([]Input, count)
	for i, n := range notes {
		if !inputs[i].decode(n.Body) {
			return nil, fmt.Errorf("%w: %s can't be read", ErrDamagedNotes, n.Name)
		}
	}
	return inputs, nil
}

func (in *Input) decode(b []byte) (ok bool) {
	if ok = len(b) > 2; !ok {
		return false
	}
	form, rest := b[0], b[2:]
	text := func() string {
		n, size := binary.Uvarint(rest)
		if ok = ok && size > 0 && n <= uint64(len(rest)-size); !ok {
			return ""
		}
		s := string(rest[size:][:n])
		rest = rest[size:][n:]
		return s
	}
	_, lengthBytes := binary.Uvarint(rest)
	in.JSONString = lengthBytes > 1 && rest[lengthBytes-1] == 0
	in.State, in.TaskID = State(b[1]), text()
	switch form {
	case withResult:
		if len(rest) > 0 {
			in.Result = rest
		}
	case withFailure:
		in.Failure = &Failure{Reason: text(), Message: text()}
	case withBlob:
		if in.Blob = (&Blob{Key: text()}); len(rest) != 8+len(in.Blob.SHA256) {
			return false
		}
		in.Blob.Size, in.Blob.SHA256 = int64(binary.BigEndian.Uint64(rest)), [32]byte(rest[8:])
	default:
		return false
	}
	return ok && (in.State == None || in.State.Terminal())
}
