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
	if !c.Record.Dormant() || w.raisedFormat || w.in.dormantFlushed {
		return nil
	}
	w.raisedFormat = true
	return w.b.set([]byte(versionKey), binary.AppendUvarint(nil, dormantFormat))
}

// flushFormat follows the last commit of a Write. Older balancers read the format before they replay the log.
func (w *writer) flushFormat() error {
	if !w.raisedFormat || w.in.interim {
		return nil
	}
	err := w.blocking(func() error { return w.in.flush(w.s.closing) })
	w.in.dormantFlushed = err == nil
	return err
}
