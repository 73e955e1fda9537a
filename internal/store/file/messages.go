package file

import (
	"errors"

	"reparto/internal/core/task"
	"reparto/internal/store/record"
)

// messages adds the changed messages and stacks that are stored separately.
func (w *writer) messages(c *task.Change) error {
	r := c.Record
	for i := range r.Attempts {
		a := &r.Attempts[i]
		if a.Number < c.FromAttempt {
			continue
		}
		message := ""
		if record.MessageApart(a) {
			message = a.Failure.Message
		}
		err := w.attemptTexts(r.ID, a.Number, [2]string{message, a.Stack()}, c.Resumed)
		if old := a.Number - task.MaxAttemptsKept; old > 0 { // older attempts are no longer kept
			err = errors.Join(err, w.attemptTexts(r.ID, old, [2]string{}, true))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// attemptTexts sets the message and the stack of an attempt. If stale is set, it deletes what is
// stored for an empty one.
func (w *writer) attemptTexts(id string, attempt int, texts [2]string, stale bool) (err error) {
	for i, text := range texts {
		if text == "" && !stale {
			continue
		}
		if w.s.key = appendMessageKey(w.s.key[:0], id, attempt+i*record.StackOffset); text == "" {
			err = w.b.delete(w.s.key)
		} else {
			err = w.b.set(w.s.key, []byte(text))
		}
		if err != nil {
			return err
		}
	}
	return nil
}
