package file

import (
	"encoding/binary"

	"reparto/internal/core/task"
)

// addEndMarks adds the marks of an accepted change to its batch, and raises the format for a dormant task.
func (w *writer) addEndMarks(c *task.Change) error {
	for _, name := range c.EndMarks {
		w.s.key = appendSettingKey(w.s.key[:0], task.EndMark, name)
		if err := w.b.set(w.s.key, nil); err != nil {
			return err
		}
	}
	if !c.Record.Dormant() || w.raisedFormat {
		return nil
	}
	w.raisedFormat = true
	return w.b.set([]byte(versionKey), binary.AppendUvarint(nil, dormantFormat))
}
