package record

import (
	"encoding/binary"

	"reparto/internal/core/task"
)

// AppendMessages appends the long messages of all attempts, with the attempts' numbers. It
// returns nil if none has changed; then the stored ones remain, perhaps with some of
// attempts that are no longer in the record.
func AppendMessages(b []byte, c *task.Change) []byte {
	changed := false
	for i := range c.Record.Attempts {
		a := &c.Record.Attempts[i]
		changed = changed || MessageApart(a) && (c.New || a.Number >= c.FromAttempt)
	}
	if !changed {
		return nil
	}
	for i := range c.Record.Attempts {
		if a := &c.Record.Attempts[i]; MessageApart(a) {
			b = binary.AppendUvarint(b, uint64(a.Number))
			b = binary.AppendUvarint(b, uint64(len(a.Failure.Message)))
			b = append(b, a.Failure.Message...)
		}
	}
	return b
}

// SetMessages sets the messages of the attempts with the indexes apart.
func SetMessages(r *task.Record, apart []int, messages []byte) error {
	for _, i := range apart {
		a := &r.Attempts[i]
		message, found := findMessage(messages, a.Number)
		if !found {
			return ErrDamaged
		}
		a.Failure.Message = message
	}
	return nil
}

func findMessage(b []byte, attempt int) (string, bool) {
	for len(b) > 0 {
		number, n := binary.Uvarint(b)
		size, m := binary.Uvarint(b[max(n, 0):])
		if n <= 0 || m <= 0 || size > uint64(len(b)-n-m) {
			return "", false
		}
		b = b[n+m:]
		if number == uint64(attempt) {
			return string(b[:size]), true
		}
		b = b[size:]
	}
	return "", false
}
