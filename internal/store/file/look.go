package file

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"reparto/internal/core/task"
	"reparto/internal/store/record"
)

// refusal is an error that concerns only one change, with the code of its verdict. The
// zero code means Refused.
type refusal struct {
	error
	code task.VerdictCode
}

func (r *refusal) Unwrap() error { return r.error }

// errTaken refuses a new task with an ID that is already in use.
var errTaken = &refusal{errors.New("the store has another task of this ID"), task.Conflict}

func (w *writer) refuse(i int, why *refusal) {
	if w.verdicts == nil {
		w.verdicts = make([]task.Verdict, len(w.changes))
	}
	w.verdicts[i] = task.Verdict{Code: cmp.Or(why.code, task.Refused), Reason: why.Error()}
}

// checkID returns errTaken if a task with this ID is stored. Every stored task has a
// content key, so one read is enough. A rest of a failed Write does not count as a
// task.
func (w *writer) checkID(id string) error {
	if _, unsure := w.s.unsure[id]; unsure {
		return nil
	}
	if _, free := w.forgotten[id]; free {
		return nil
	}
	w.s.key = appendKey(w.s.key[:0], contentPrefix, id)
	gap := &w.in.gap
	if gap.contains(w.s.key) {
		return nil
	}
	there, search := false, timeOrdered(id) && (len(w.changes) >= minGapChanges || gap.ahead(w.s.key))
	err := w.blocking(func() (err error) {
		if search {
			if gap.search(w.in.db, w.s.key); gap.contains(w.s.key) {
				return nil
			}
		}
		there, err = w.in.value(w.s.key, ignore)
		return err
	})
	if err == nil && there {
		return errTaken
	}
	return err
}

// checkSizes refuses a change with a value that is too large. s.value holds the encoded
// record.
func (w *writer) checkSizes(c *task.Change) error {
	content := 0
	if c.New {
		content = len(c.Record.Payload)
		for k, v := range c.Record.Metadata {
			content += len(k) + len(v)
		}
	}
	for _, part := range [...]struct {
		name string
		size int
	}{
		{"payload with its metadata", content}, {"result", len(c.Record.Outcome.Result)}, {"record", len(w.s.value)},
		{"set of notes", task.NoteBytes(c.Notes)},
	} {
		if err := w.checkSize(part.name, part.size); err != nil {
			return err
		}
	}
	return nil
}

func (w *writer) checkSize(part string, size int) error {
	if size > w.s.o.MaxValue {
		return &refusal{error: fmt.Errorf("its %s has %d bytes; the store takes at most %d", part, size, w.s.o.MaxValue)}
	}
	return nil
}

// mustLook reports whether the stored task must be read before c can be written.
func (w *writer) mustLook(c *task.Change) bool {
	if c.Forget != "" || c.Callback != nil || c.Record != nil && c.Was.Terminal() {
		return true
	}
	_, unsure := w.s.unsure[changedID(c)]
	return unsure
}

// look collects all keys of a task except its content, from the disk and from earlier
// changes in this Write. Normally a task has keys in one place only; after a failed
// write it may have more. look changes nothing, so a change that it refuses has no
// effect.
func (w *writer) look(id string, forget bool) error {
	w.drop, w.dropMessages, w.dropHash = w.drop[:0], false, ""
	keys, seen := w.seen[id]
	_, unsure := w.s.unsure[id]
	found := false
	for _, state := range finishedStates {
		there, err := w.lookFinished(state, id, forget)
		if err != nil {
			return err
		}
		if found = found || there; found && !seen && !unsure {
			return nil
		}
	}
	unfinished := appendKey(nil, unfinishedPrefix, id)
	if !seen && (forget || unsure) {
		old := task.Record{Task: task.Task{ID: id}}
		there, _, err := w.read(w.unfinishedKey(id), &old, record.All)
		if forget && errors.Is(err, errDamaged) {
			w.dropMessages, w.dec.Apart, old = true, nil, task.Record{}
		} else if err != nil && (!unsure || !errors.As(err, new(*refusal))) { // the rest of a failed write is replaced unread
			return err
		}
		if there && err == nil {
			w.drop, w.dropHash = indexKeys(w.drop, &old), old.UniqueHash()
		}
		if !unsure {
			w.dropApart(&old)
			if err := w.dropNotes(&old); err != nil {
				return err
			}
		}
	}
	w.dropMessages = w.dropMessages || forget && (seen || unsure)
	w.drop = append(w.drop, unfinished)
	if seen {
		w.drop = append(w.drop, keys.done, keys.forget, appendKey(nil, resultPrefix, id))
		w.drop = append(w.drop, keys.index...)
	}
	return nil
}

// unfinished reports whether a task is stored without a final state.
func (w *writer) unfinished(id string) (there bool, err error) {
	if keys, seen := w.seen[id]; seen {
		return len(keys.done) == 0, nil
	}
	if there, err := w.exists(w.unfinishedKey(id)); there || err != nil {
		return there, err
	}
	cold, err := w.markOf(id)
	return cold != nil, err
}

// exists reports whether a key is on disk.
func (w *writer) exists(key []byte) (there bool, err error) {
	err = w.blocking(func() (err error) {
		there, err = w.in.value(key, ignore)
		return err
	})
	return there, err
}

// lookFinished collects the task's keys if it is stored with this final state.
func (w *writer) lookFinished(state task.State, id string, forget bool) (there bool, err error) {
	key := appendFinishedKey(w.s.key[:0], state, id)
	w.s.key = key
	old, want := task.Record{Task: task.Task{ID: id}}, record.Listed
	if forget {
		want = record.All
	}
	there, apart, err := w.read(key, &old, want)
	if forget && errors.Is(err, errDamaged) {
		return true, w.dropDamaged(key, &old, state)
	}
	if err != nil || !there {
		return false, err
	}
	w.drop = append(w.drop, append([]byte(nil), key...), appendForgetKey(nil, old.ForgetAt, id))
	w.drop = indexKeys(w.drop, &old)
	if apart {
		w.drop = append(w.drop, appendKey(nil, resultPrefix, id))
	}
	if forget {
		w.dropApart(&old)
		err = w.dropNotes(&old)
	}
	return true, err
}

// dropDamaged collects the keys of a finished task whose record, under key, could only be decoded in
// part. Entries may stay in the indexes of listings, which step over them. But one in the retention
// index would delete a later task of this ID, so it searches all of that.
func (w *writer) dropDamaged(key []byte, part *task.Record, state task.State) error {
	part.State = state
	w.drop = indexKeys(append(w.drop, bytes.Clone(key), appendKey(nil, resultPrefix, part.ID)), part)
	w.dropMessages = true
	var due [][]byte
	err := w.blocking(func() error {
		return w.in.scan(context.WithoutCancel(w.s.room.life), forgetPrefix, "", func(rest string, _ []byte) error {
			if head := forgetKeyHead - len(forgetPrefix); len(rest) > head && rest[head:] == part.ID {
				due = append(due, []byte(forgetPrefix+rest))
			}
			return nil
		})
	})
	w.drop = append(w.drop, due...)
	return err
}

// read reads a record. A damaged record refuses only the change that needs it. Any
// other error fails the whole Write.
func (w *writer) read(key []byte, r *task.Record, want record.Parts) (there, apart bool, err error) {
	var damaged error
	w.dec.Apart = w.dec.Apart[:0]
	err = w.blocking(func() (err error) {
		there, err = w.in.value(key, func(v []byte) error {
			apart, damaged = w.dec.Record(v, r, want)
			return nil
		})
		return err
	})
	if pebble.IsCorruptionError(err) && !errors.Is(err, errGate) {
		damaged, err = err, nil
	}
	if err == nil && damaged != nil {
		if errors.Is(damaged, errDamaged) {
			w.s.report(fmt.Errorf("task %s: %w", r.ID, damaged))
		}
		err = &refusal{error: fmt.Errorf("what is stored of task %s can't be read: %w", r.ID, damaged)}
	}
	return there, apart, err
}

// dropApart marks for deletion those messages of r that are stored separately. r must
// be the record that was read last.
func (w *writer) dropApart(r *task.Record) {
	for _, t := range w.dec.Apart {
		w.drop = append(w.drop, appendMessageKey(nil, r.ID, t.Key(r)))
	}
}

// deleteKeys deletes the keys that look has collected.
func (w *writer) deleteKeys(id string) error {
	for _, key := range w.drop {
		if len(key) == 0 {
			continue
		}
		if key[0] == resultPrefix[0] {
			if err := w.release(key); err != nil {
				return err
			}
		}
		if err := w.b.delete(key); err != nil {
			return err
		}
	}
	delete(w.seen, id)
	if !w.dropMessages {
		return nil
	}
	if err := w.dropEdges(id); err != nil {
		return err
	}
	if err := w.b.deleteRange(noteRange(id)); err != nil {
		return err
	}
	from, to := messageRange(id)
	return w.b.deleteRange(from, to)
}
