package output

import (
	"context"
	"slices"

	"reparto/internal/core/task"
)

// index lists the stored notes of a task, so that the oldest can be deleted.
type index struct {
	notes    []indexed // in the order of their names
	bytes    int
	complete bool // it also has the notes from before its writer
}

type indexed struct {
	name  noteName
	bytes int
}

func indexedOf(name noteName, body []byte) indexed { return indexed{name, len(body) + noteOverhead} }

// add adds a note, or replaces the one of its name.
func (x *index) add(n indexed) {
	i, found := slices.BinarySearchFunc(x.notes, n.name, func(n indexed, name noteName) int { return n.name.compare(name) })
	if x.bytes += n.bytes; found {
		x.bytes -= x.notes[i].bytes
		x.notes[i] = n
		return
	}
	x.notes = slices.Insert(x.notes, i, n)
}

// excess returns how many of the oldest notes are not needed to keep this many bytes.
func (x *index) excess(keep int) (n int) {
	for rest := x.bytes; x.complete && n < len(x.notes)-1 && rest-x.notes[n].bytes >= keep; n++ {
		rest -= x.notes[n].bytes
	}
	return n
}

func (x *index) exceeds(keep int) bool { return x.excess(keep) > 0 }

// dropThrough removes the notes up to a name.
func (x *index) dropThrough(name noteName) {
	for len(x.notes) > 0 && x.notes[0].name.compare(name) <= 0 {
		x.bytes -= x.notes[0].bytes
		x.notes = x.notes[1:]
	}
}

// index completes the indexes of the writers whose tasks had output before: after a retry, a restart
// or an adoption. It reports whether it must be called again, because the store has failed.
func (s *Streams) index(ctx context.Context) (again bool) {
	s.mu.Lock()
	todo := s.unindexed
	s.unindexed = nil
	s.mu.Unlock()
	for i, st := range todo {
		s.mu.Lock()
		w := st.w
		needed := w != nil && !w.index.complete
		s.mu.Unlock()
		if !needed {
			continue
		}
		stored, err := s.readIndex(ctx, st.id)
		s.mu.Lock()
		if err != nil {
			s.unindexed = append(append(s.unindexed, todo[i+1:]...), st)
			s.mu.Unlock()
			return true
		}
		for w.from.Continues && len(stored.notes) > 0 && stored.notes[0].name.ending == endsAttempt {
			stored.dropThrough(stored.notes[0].name) // trim has left it
		}
		for _, n := range w.index.notes {
			stored.add(n)
		}
		w.index = stored
		s.mu.Unlock()
	}
	return false
}

func (s *Streams) readIndex(ctx context.Context, id string) (index, error) {
	x := index{complete: true}
	for q := pageOf(id, notePrefix); ; {
		found, err := s.holder.Notes(ctx, q)
		if err != nil {
			return x, err
		}
		for _, n := range found[id] {
			if name, err := parseName(n.Name); err == nil { // others are deleted with the task
				x.add(indexedOf(name, n.Body))
			}
			q.From = n.Name + "!"
		}
		if task.NoteBytes(found[id]) < q.Bytes {
			return x, nil
		}
	}
}
