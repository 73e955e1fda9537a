package record

import (
	"encoding/binary"
	"iter"

	"reparto/internal/core/task"
)

// Text names a text of an attempt that is stored separately from the record: a long message, or a
// stack.
type Text struct {
	Attempt int // an index of Record.Attempts
	Stack   bool
}

// StackOffset is added to the number of an attempt to give the key of its stack. A balancer that
// knows no stacks takes that for the message of an attempt that the task does not have.
const StackOffset = 1 << 30

// Key returns the number under which the text is stored.
func (t Text) Key(r *task.Record) int {
	if t.Stack {
		return r.Attempts[t.Attempt].Number + StackOffset
	}
	return r.Attempts[t.Attempt].Number
}

// In returns the place of the text in r. The attempt must have a Failure.
func (t Text) In(r *task.Record) *string {
	if t.Stack {
		return &r.Attempts[t.Attempt].Failure.Stack
	}
	return &r.Attempts[t.Attempt].Failure.Message
}

// texts yields the texts of r that are stored separately, in the order of Decoder.Apart.
func texts(r *task.Record) iter.Seq[Text] {
	return func(yield func(Text) bool) {
		for i := range r.Attempts {
			a := &r.Attempts[i]
			if MessageApart(a) && !yield(Text{Attempt: i}) || a.Stack() != "" && !yield(Text{Attempt: i, Stack: true}) {
				return
			}
		}
	}
}

// AppendMessages appends the long messages and the stacks of all attempts, with their keys. It
// returns nil if none has changed; then the stored ones remain, perhaps with some that are no
// longer in the record.
func AppendMessages(b []byte, c *task.Change) []byte {
	r, changed := c.Record, false
	for t := range texts(r) {
		changed = changed || c.New || r.Attempts[t.Attempt].Number >= c.FromAttempt
	}
	if !changed {
		return nil
	}
	for t := range texts(r) {
		b = appendString(binary.AppendUvarint(b, uint64(t.Key(r))), *t.In(r))
	}
	return b
}

// LostMessage stands for a message that a store does not have. A database that had gone back in time
// could leave the attempts of release 0.4.0 so.
const LostMessage = "(the store has lost this message)"

// SetMessages sets the texts of r from the output of AppendMessages. A message that is missing becomes
// LostMessage, and a stack stays empty.
func SetMessages(r *task.Record, apart []Text, messages []byte) {
	for _, t := range apart {
		text, found := findMessage(messages, t.Key(r))
		if !found && !t.Stack {
			text = LostMessage
		}
		*t.In(r) = text
	}
}

func findMessage(b []byte, key int) (string, bool) {
	for len(b) > 0 {
		number, n := binary.Uvarint(b)
		size, m := binary.Uvarint(b[max(n, 0):])
		if n <= 0 || m <= 0 || size > uint64(len(b)-n-m) {
			return "", false
		}
		b = b[n+m:]
		if number == uint64(key) {
			return string(b[:size]), true
		}
		b = b[size:]
	}
	return "", false
}
