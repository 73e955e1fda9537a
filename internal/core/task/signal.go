package task

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"reparto/gen/reason"
)

const (
	// MaxSignals is how many signals one task can hold, read or not.
	MaxSignals = 5000
	// MaxSignalNames is how many names one receive or wait can have.
	MaxSignalNames = 100
)

// Signal is a value that a caller has sent to a task. Each is a note of its own, which never changes. Only the
// task's steps say whether it was taken; see Step.TakenSignal.
type Signal struct {
	// Name is what a handler asks for. ID is unique among the signals of one name and task.
	Name, ID string
	// Number names its note. It rises within an inbox, and has gaps where signals were deleted.
	Number int64
	// Principal is the sender's name as an owner; empty if callers are not identified.
	Principal string
	// Sent is by the wall clock.
	Sent time.Time
	// Digest is the SignalDigest of the value.
	Digest uint64
	Value  []byte
	// Dropped is the length of a Value that is only in the store.
	Dropped int
}

// InboxSum sums up the signals of a task.
type InboxSum struct {
	// Signals counts all that the task has got, and Unread those that no receive has taken.
	Signals, Unread int32
	// Bytes is the sum of Signal.Bytes.
	Bytes int32
	// Awaited says that the task is suspended until a signal comes.
	Awaited bool
}

// SignalDigest identifies the value of a signal.
func SignalDigest(value []byte) uint64 {
	sum := sha256.Sum256(value)
	return binary.BigEndian.Uint64(sum[:])
}

// Bytes returns about what the signal adds to an assignment, with the name of its receive.
func (s *Signal) Bytes() int {
	return inputOverhead + MaxStepName + len(s.Name) + len(s.ID) + len(s.Value) + s.Dropped
}

// CheckRepeat returns a *StepError unless again, which has the name and ID of s, also has its value.
func (s *Signal) CheckRepeat(again *Signal) error {
	if s.Digest == again.Digest {
		return nil
	}
	return StepErrorf(reason.SignalIDConflict,
		"the task has a signal %q with the id %q and another value: give each signal an id of its own", s.Name, s.ID)
}

// IsName reports whether text can name a step or a signal, or identify a signal.
func IsName(text string) bool {
	return text != "" && len(text) <= MaxStepName && utf8.ValidString(text) &&
		!strings.ContainsFunc(text, unicode.IsControl)
}

// SignalNames joins the two fields in which a message names signals.
func SignalNames(one string, several []string) []string {
	if one == "" {
		return several
	}
	return append([]string{one}, several...)
}

// CheckSignalNames returns a *StepError unless a handler can wait for signals of these names.
func CheckSignalNames(names []string) error {
	if len(names) == 0 || len(names) > MaxSignalNames {
		return StepErrorf(reason.InvalidStep, "a receive names %d signals: give 1 to %d", len(names), MaxSignalNames)
	}
	for _, name := range names {
		if !IsName(name) {
			return StepErrorf(reason.InvalidStep, "invalid name of a signal %.64q: "+
				"give 1 to %d bytes of UTF-8 without control characters", name, MaxStepName)
		}
	}
	return nil
}

// CheckTakesSignals returns a *StepError if no handler could ever take a signal for the durable task.
func (t *Task) CheckTakesSignals() error {
	switch {
	case t.Manual():
		return StepErrorf(reason.TaskTakesNoSignals, "the task is manual, so no handler takes a signal: answer it")
	case t.Durable.Submitted:
		return StepErrorf(reason.TaskTakesNoSignals, "the task was submitted, so it has no inbox: enqueue it")
	}
	return nil
}

// SignalNotes returns the query for Saves.Signals from one Number to another.
func SignalNotes(taskID string, first, last int64) NoteQuery {
	return NoteQuery{TaskIDs: []string{taskID}, From: signalNote(first), Before: signalNote(last) + "0"}
}

// InboxNotes returns the query for Saves.Signals and Saves.Deleted.
func InboxNotes(taskID string) NoteQuery {
	return NoteQuery{TaskIDs: []string{taskID}, From: "g", Before: "j"}
}

func signalNote(number int64) string { return fmt.Sprintf("i%04d", number) }

// NextSignalNumber returns the Number that follows another. Those of four digits are followed by ones of sixteen, so
// that the names of the notes keep ascending.
func NextSignalNumber(last int64) int64 {
	if last == MaxSignals-1 {
		return MaxSignals * 1e12
	}
	return last + 1
}

// FindSignal returns the signal with the name and ID of again, also if that is among Deleted; nil if there is none.
func (s *Saves) FindSignal(again *Signal) *Signal {
	for i := range s.Signals {
		if first := &s.Signals[i]; first.Name == again.Name && first.ID == again.ID {
			return first
		}
	}
	return s.Deleted.Find(again)
}

// Note returns the note of the signal: its time and digest in 8 bytes each, three texts that each follow their
// length, and the value. A new format needs a new first letter.
func (s *Signal) Note() Note {
	b := make([]byte, 0, 24+len(s.Name)+len(s.ID)+len(s.Principal)+len(s.Value))
	b = binary.BigEndian.AppendUint64(b, uint64(s.Sent.UnixNano()))
	b = binary.BigEndian.AppendUint64(b, s.Digest)
	b = appendTexts(b, s.Name, s.ID, s.Principal)
	return Note{signalNote(s.Number), append(b, s.Value...)}
}

func (s *Signal) decode(b []byte) (ok bool) {
	if len(b) < 16 {
		return false
	}
	s.Sent = time.Unix(0, int64(binary.BigEndian.Uint64(b)))
	s.Digest = binary.BigEndian.Uint64(b[8:])
	b = b[16:]
	for _, text := range [...]*string{&s.Name, &s.ID, &s.Principal} {
		if *text, b, ok = cutStoredText(b); !ok {
			return false
		}
	}
	s.Value = b
	return true
}

// AwaitedSignalsNote returns the note for Saves.AwaitedSignals.
func AwaitedSignalsNote(names []string) Note { return Note{"f", appendTexts(nil, names...)} }

func (s *Saves) decodeAwaitedSignals(b []byte) bool {
	for len(b) > 0 {
		name, rest, ok := cutStoredText(b)
		if !ok {
			return false
		}
		s.AwaitedSignals = append(s.AwaitedSignals, name)
		b = rest
	}
	return true
}

func appendTexts(b []byte, texts ...string) []byte {
	for _, text := range texts {
		b = binary.AppendUvarint(b, uint64(len(text)))
		b = append(b, text...)
	}
	return b
}

// cutStoredText reads one text of appendTexts.
func cutStoredText(b []byte) (text string, rest []byte, ok bool) {
	n, size := binary.Uvarint(b)
	if size <= 0 || n > uint64(len(b)-size) {
		return "", nil, false
	}
	return string(b[size:][:n]), b[size:][n:], true
}

// Receive is a handler's request for signals; see Receive in worker.proto.
type Receive struct {
	// Name is that of the step that records what was taken.
	Name string
	// Signals names the signals of which the oldest unread one is taken. It is empty with CloseInbox.
	Signals []string
	// Timeout names a sleep. Once that is over, the step is saved, and takes no signal that came later.
	Timeout string
	// OrNone saves the step also if there is no such signal.
	OrNone bool
	// CloseInbox takes all unread signals, and refuses later ones.
	CloseInbox bool
}

// ReceiveValue returns the Value of a Receipt that has taken the signal with this index.
func ReceiveValue(signal int) []byte { return binary.AppendUvarint(nil, uint64(signal)) }

// TakenSignal returns the index of the signal that a Receipt has taken, or false if it has taken none.
func (s *Step) TakenSignal() (signal int, took bool) {
	index, size := binary.Uvarint(s.Value)
	return int(min(index, MaxSignals)), s.Kind == Receipt && size > 0
}

// Takers returns, for each of Signals, the index of the step that has taken it, or -1 if it is unread. An inbox
// gets no signal after a Closing, so that has taken all that no Receipt has.
func (s *Saves) Takers() []int {
	closing := -1
	for i := range s.Steps {
		if s.Steps[i].Kind == Closing && closing < 0 {
			closing = i
		}
	}
	takers := make([]int, len(s.Signals))
	for signal := range takers {
		takers[signal] = closing
	}
	for i := range s.Steps {
		if signal, took := s.Steps[i].TakenSignal(); took && signal < len(takers) {
			takers[signal] = i
		}
	}
	return takers
}

// TakenSignal is a signal for a handler.
type TakenSignal struct {
	Name, ID string
	Value    []byte
	// By is the name of the step that has taken it.
	By string
}

// TakenBytes returns about what signals add to a message.
func TakenBytes(signals []TakenSignal) (n int) {
	for i := range signals {
		s := &signals[i]
		n += inputOverhead + len(s.Name) + len(s.ID) + len(s.Value) + len(s.By)
	}
	return n
}
