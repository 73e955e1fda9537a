package task

import (
	"encoding/binary"
	"fmt"
	"strconv"
	"time"
)

// Saves is the content of the notes that a handler has caused, and of its inbox. The index of a name is its place in Steps.
type Saves struct {
	Steps []Step // oldest first
	// Outcomes has those of the children that have one, by index.
	Outcomes map[int]Input
	// Waits are those of the last suspension for children.
	Waits []ChildWait
	// Signals is the inbox, oldest first.
	Signals []Signal
	// AwaitedSignals are the names of the last suspension for signals.
	AwaitedSignals []string
	Deleted        DeletedSignals
	// Payload is that of a later Life. Only PayloadNotes selects it.
	Payload []byte

	FailureEvents []FailureEvent // see FailedSteps
}

// ChildWait is a Suspend for children, with the indices of their names.
type ChildWait struct {
	Children []int
	Any      bool
}

// SaveNotes returns the query for all of Saves.
func SaveNotes(taskIDs ...string) NoteQuery {
	return NoteQuery{TaskIDs: taskIDs, From: "c", Before: "j"}
}

// StepNotes returns the query for Saves.Steps from one index to another.
func StepNotes(taskID string, first, last int) NoteQuery {
	return NoteQuery{TaskIDs: []string{taskID}, From: stepNote(first), Before: stepNote(last) + "0"}
}

func stepNote(index int) string { return fmt.Sprintf("d%04d", index) }

// ForgetName returns the changes that delete the name with an index, and its outcome if it has one.
func ForgetName(index int, hasOutcome bool) []Note {
	if hasOutcome {
		return []Note{{Name: stepNote(index)}, {Name: OutcomeNote(index)}}
	}
	return []Note{{Name: stepNote(index)}}
}

// WaitNotes returns the query for Saves.AwaitedSignals.
func WaitNotes(taskID string) NoteQuery {
	return NoteQuery{TaskIDs: []string{taskID}, From: "f", Before: "g"}
}

// OutcomeNotes returns the query for Saves.Outcomes from one index to another.
func OutcomeNotes(taskID string, first, last int) NoteQuery {
	return NoteQuery{TaskIDs: []string{taskID}, From: OutcomeNote(first), Before: OutcomeNote(last) + "0"}
}

// OutcomeNote returns the name of the note for a child's Ending.
func OutcomeNote(index int) string { return fmt.Sprintf("c%04d", index) }

// restartBit is Step.Restart, beside the kind.
const restartBit = 1 << 7

// handledBit is Step.Handled, beside Seen. Balancers up to 0.6.0 read only the 32 bits below it.
const handledBit = 1 << 32

// Note returns the note of the step: seven varints, the name and the value. A new format needs new kinds.
// A child has the two halves of its Digest in place of Number and Took, where 0.4.0 keeps them.
func (s *Step) Note(index int) Note {
	kind := int64(s.Kind)
	if s.Restart {
		kind |= restartBit
	}
	number, took := int64(s.Number), s.Took.Milliseconds()
	if s.Kind.StartsTask() {
		number, took = int64(uint32(s.Digest)), int64(s.Digest>>32)
	}
	seen := int64(s.Seen)
	if s.Handled {
		seen |= handledBit
	}
	b := make([]byte, 0, 32+len(s.Name)+len(s.Value))
	for _, n := range [...]int64{kind, int64(s.Attempt), number, seen, s.Ended.UnixNano(), took, int64(len(s.Name))} {
		b = binary.AppendVarint(b, n)
	}
	return Note{stepNote(index), append(append(b, s.Name...), s.Value...)}
}

// readVarints fills n from the beginning of b.
func readVarints(b []byte, n []int64) (rest []byte, ok bool) {
	for i := range n {
		v, size := binary.Varint(b)
		if size <= 0 {
			return nil, false
		}
		n[i], b = v, b[size:]
	}
	return b, true
}

func (s *Step) decode(b []byte) bool {
	var n [7]int64
	b, ok := readVarints(b, n[:])
	kind, name := n[0]&^restartBit, n[6]
	if !ok || kind < int64(PlainStep) || kind >= int64(afterLastKind) || name < 0 || name > int64(len(b)) {
		return false
	}
	*s = Step{
		Name: string(b[:name]), Value: b[name:], Kind: StepKind(kind), Restart: n[0] != kind, Attempt: int32(n[1]), Number: uint32(n[2]),
		Seen: int32(n[3]), Ended: time.Unix(0, n[4]), Took: time.Duration(n[5]) * time.Millisecond,
		Handled: n[3]&handledBit != 0,
	}
	if s.Kind.StartsTask() {
		s.Digest = uint64(n[5])<<32 | uint64(s.Number)
		s.Number, s.Took = 0, 0
	}
	return true
}

// In the note of the waits, each begins with one of these varints, and its indices follow.
const waitForAll, waitForAny = -1, -2

// WaitsNote returns the note for Saves.Waits.
func WaitsNote(waits []ChildWait) Note {
	var b []byte
	for _, w := range waits {
		mark := int64(waitForAll)
		if w.Any {
			mark = waitForAny
		}
		b = binary.AppendVarint(b, mark)
		for _, i := range w.Children {
			b = binary.AppendVarint(b, int64(i))
		}
	}
	return Note{"e", b}
}

func (s *Saves) decodeWaits(b []byte) bool {
	for len(b) > 0 {
		n, size := binary.Varint(b)
		switch last := len(s.Waits) - 1; {
		case n == waitForAll || n == waitForAny:
			s.Waits = append(s.Waits, ChildWait{Any: n == waitForAny})
		case size <= 0 || last < 0 || n < 0 || n >= int64(len(s.Steps)):
			return false
		default:
			s.Waits[last].Children = append(s.Waits[last].Children, int(n))
		}
		b = b[size:]
	}
	return true
}

// ParseSaves reads the notes of SaveNotes, or those that follow from the first of a kind. Values and results
// refer to the memory of the notes. With ErrDamagedNotes, it returns the steps before the damage.
func ParseSaves(notes []Note) (*Saves, error) {
	s := &Saves{}
	if err := s.Add(notes); err != nil {
		return &Saves{Steps: s.Steps}, err
	}
	return s, nil
}

// Add reads the notes that follow those that s has. The error is ErrDamagedNotes.
func (s *Saves) Add(notes []Note) error {
	if s.Outcomes == nil {
		s.Outcomes = map[int]Input{}
	}
	for _, n := range notes {
		if !s.add(n) {
			return fmt.Errorf("%w: %s can't be read, or follows a gap", ErrDamagedNotes, n.Name)
		}
	}
	return nil
}

func (s *Saves) add(n Note) (ok bool) {
	index, err := strconv.Atoi(n.Name[1:])
	switch n.Name[0] {
	case 'b':
		if ok = len(n.Body) > 0 && n.Body[0] == payloadFormat; ok {
			s.Payload = n.Body[1:]
		}
	case 'c':
		var in Input
		ok = err == nil && in.decode(n.Body)
		s.Outcomes[index] = in
	case 'd':
		var step Step
		if ok = err == nil && index == len(s.Steps) && step.decode(n.Body); ok {
			s.Steps = append(s.Steps, step)
		}
	case 'e':
		ok = s.decodeWaits(n.Body)
	case 'f':
		ok = s.decodeAwaitedSignals(n.Body)
	case 'g':
		ok = s.Deleted.decode(n.Body)
	case 'i':
		var signal Signal
		signal.Number, err = strconv.ParseInt(n.Name[1:], 10, 64)
		if ok = err == nil && signal.decode(n.Body); ok {
			s.Signals = append(s.Signals, signal)
		}
	case 'k':
		var e FailureEvent
		if e.decode(n.Body) { // no attempt needs it, so damage loses only this event
			s.FailureEvents = append(s.FailureEvents, e)
		}
		ok = true
	case 'j': // see RunJournal.RecordsIn
		ok = true
	}
	return ok
}

// DropValues drops all results of children, and the values of steps and signals from where these exceed keep
// bytes together. Their sizes stay known.
func (s *Saves) DropValues(keep int) {
	for index, in := range s.Outcomes {
		if in.Result != nil {
			in.Dropped, in.Result = len(in.Result), nil
			s.Outcomes[index] = in
		}
	}
	drop := func(value *[]byte, dropped *int) {
		keep -= len(*value) + *dropped
		if keep < 0 && *value != nil {
			*dropped, *value = len(*value), nil
		}
	}
	for i := range s.Steps {
		if step := &s.Steps[i]; step.Kind.HasUserValue() {
			drop(&step.Value, &step.Dropped)
		}
	}
	for i := range s.Signals {
		drop(&s.Signals[i].Value, &s.Signals[i].Dropped)
	}
}

// Values has what some notes hold beyond a ledger, by the indices of names and the numbers of signals.
type Values struct {
	Steps    map[int][]byte
	Signals  map[int64][]byte
	Outcomes map[int]Input
}

// Values returns those of s.
func (s *Saves) Values() *Values {
	v := &Values{make(map[int][]byte, len(s.Steps)), make(map[int64][]byte, len(s.Signals)), s.Outcomes}
	for i := range s.Steps {
		v.Steps[i] = s.Steps[i].Value
	}
	for i := range s.Signals {
		v.Signals[s.Signals[i].Number] = s.Signals[i].Value
	}
	return v
}

// Add reads any notes of a task's Saves. The error is ErrDamagedNotes.
func (v *Values) Add(notes []Note) error {
	if v.Steps == nil {
		*v = Values{map[int][]byte{}, map[int64][]byte{}, map[int]Input{}}
	}
	for _, n := range notes {
		index, _ := strconv.Atoi(n.Name[1:])
		ok := true
		switch n.Name[0] {
		case 'c':
			var in Input
			ok = in.decode(n.Body)
			v.Outcomes[index] = in
		case 'd':
			var step Step
			ok = step.decode(n.Body)
			v.Steps[index] = step.Value
		case 'i':
			var signal Signal
			ok = signal.decode(n.Body)
			number, _ := strconv.ParseInt(n.Name[1:], 10, 64)
			v.Signals[number] = signal.Value
		}
		if !ok {
			return fmt.Errorf("%w: %s can't be read", ErrDamagedNotes, n.Name)
		}
	}
	return nil
}

// Awaited returns the IDs of the children in Waits that have no outcome.
func (s *Saves) Awaited() (ids []string) {
	listed := map[int]bool{}
	for _, w := range s.Waits {
		for _, i := range w.Children {
			if s.Outcomes[i].State == None && !listed[i] {
				listed[i], ids = true, append(ids, string(s.Steps[i].Value))
			}
		}
	}
	return ids
}
