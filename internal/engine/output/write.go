package output

import (
	"slices"

	"reparto/internal/core/task"
)

// Write is the output that goes into one write of the store.
type Write struct {
	s     *Streams
	parts []part
}

// part is the output of one task in a Write.
type part struct {
	st          *stream
	items       []Item
	bytes       int
	progress    Item // its Kind is Mark if it has not changed
	progressSeq int
	mark        Position // of the attempt's end; zero: none is written

	// Set by Changes:
	change, markChange int // indexes; -1: there is none
	added              []indexed
	deleted            noteName // the last one; zero: none
}

// Take returns the output that is due, or nil. It stops at about limit bytes. changes are the others
// of the write: all output of their tasks is due whatever the limit, so that a reader who sees the end
// of an attempt in the store also finds its items there.
//
// Call Written before the next call, unless the write fails. Its output then stays due.
func (s *Streams) Take(changes []task.Change, limit int) *Write {
	if s.writers.Load() == 0 {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var forced map[*stream]bool
	for i := range changes {
		r := changes[i].Record
		if r == nil || !r.HasOutput {
			continue
		}
		if st := s.tasks[r.ID]; st != nil && st.w != nil {
			if forced == nil {
				forced = map[*stream]bool{}
			}
			st.w.ended, st.w.finished, forced[st] = r.State != task.Running, r.State.Terminal(), true
			s.makeDue(st)
		}
	}
	if len(s.due) == 0 {
		return nil
	}
	w := &Write{s: s}
	for _, st := range s.due {
		if limit > 0 || forced[st] {
			w.parts = append(w.parts, st.take())
			limit -= st.w.unwritten
		}
	}
	return w
}

// take returns what the store lacks of a stream.
func (st *stream) take() part {
	w := st.w
	p := part{st: st, bytes: w.unwritten, progressSeq: w.progressSeq}
	if st.mode() == writtenHere {
		p.items, w.taken = after(st.tail, w.written), st.last()
	}
	if w.progressSaved != w.progressSeq {
		p.progress = w.progress
	}
	if w.ended && w.taken != w.marked {
		p.mark = w.taken
	}
	return p
}

// Changes returns the changes for the store. They must precede all others of the write, while their
// tasks are unfinished there.
func (w *Write) Changes() (changes []task.Change) {
	add := func(id string, notes []task.Note) int {
		if len(notes) == 0 {
			return -1
		}
		changes = append(changes, task.Change{NotesOf: id, Notes: notes})
		return len(changes) - 1
	}
	for i := range w.parts {
		p := &w.parts[i]
		notes := p.encode(min(dueBytes, w.s.opt.MaxTask/16))
		notes = append(notes, w.s.trim(p)...)
		if p.progress.Kind == Progress {
			notes = append(notes, task.Note{Name: progressNote, Body: encode([]Item{p.progress})})
		}
		p.change, p.markChange = add(p.st.id, notes), -1
		if p.mark != (Position{}) { // apart, so that it tells of the items if the store refuses those
			p.markChange = add(p.st.id, []task.Note{endNote(p.mark)})
		}
	}
	return changes
}

// encode returns the items as notes of about the given size.
func (p *part) encode(noteBytes int) (notes []task.Note) {
	for rest := p.items; len(rest) > 0; {
		n, bytes := 0, 0
		for ; n < len(rest) && bytes < noteBytes && rest[n].Attempt == rest[0].Attempt; n++ {
			bytes += rest[n].storedBytes()
			if n == 0 || rest[n].Step != rest[n-1].Step {
				bytes += len(rest[n].Step)
			}
		}
		name, body := nameOf(rest[:n]), encode(rest[:n])
		notes, p.added = append(notes, task.Note{Name: name.String(), Body: body}), append(p.added, indexedOf(name, body))
		rest = rest[n:]
	}
	return notes
}

// trim returns the deletions of the notes that the task does not keep beside those of p. If earlier
// attempts count, the Mark of each one's end stays, so that readers learn how many items they lack.
func (s *Streams) trim(p *part) (changes []task.Note) {
	s.mu.Lock()
	defer s.mu.Unlock()
	x := &p.st.w.index
	if !x.complete {
		return nil
	}
	rest := x.bytes
	for _, n := range p.added {
		rest += n.bytes
	}
	continues := p.st.w.from.Continues
	for _, list := range [...][]indexed{x.notes, p.added} {
		for _, n := range list {
			if last := p.deleted; continues && last != (noteName{}) && last.ending != endsAttempt && last.last.Attempt < n.name.last.Attempt {
				changes = append(changes, endNote(last.last)) // it has none if one write ended it and began the next
			}
			if rest -= n.bytes; rest < s.opt.MaxTask {
				return changes
			}
			if !continues || n.name.ending != endsAttempt {
				changes = append(changes, task.Note{Name: n.name.String()})
			}
			if p.deleted.compare(n.name) < 0 {
				p.deleted = n.name
			}
		}
	}
	return changes
}

// Written reports the verdicts on Changes; nil: all are stored. It acknowledges the items, also those
// that the store has refused: output never holds up a task for which the store has no room.
func (w *Write) Written(verdicts []task.Verdict) {
	s := w.s
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range w.parts {
		p := &w.parts[i]
		s.written(p, p.change < 0 || verdicts == nil || verdicts[p.change].Code == task.Stored)
	}
	s.due = slices.DeleteFunc(s.due, func(st *stream) bool { return !st.w.due })
	for i := range w.parts {
		switch st := w.parts[i].st; {
		case st.w.unwritten >= dueBytes:
			s.makeDue(st)
		case !s.dirty(st.w):
			s.retire(st)
		}
	}
	if len(s.due) > 0 {
		s.holder.WriteSoon()
	}
}

// written applies a part to its writer. The caller holds s.mu.
func (s *Streams) written(p *part, stored bool) {
	st, w := p.st, p.st.w
	if stored {
		for _, n := range p.added {
			w.index.add(n)
		}
	} else {
		for i := range p.items {
			if p.items[i].Kind != Mark {
				s.stats.Dropped++
			}
		}
	}
	if stored || w.ended { // else the next write deletes them
		w.index.dropThrough(p.deleted)
	}
	if p.markChange >= 0 {
		w.marked = p.mark
		w.index.add(indexedOf(noteName{p.mark, endsAttempt}, nil))
	}
	w.due, w.unwritten, w.progressSaved = false, w.unwritten-p.bytes, p.progressSeq
	if len(p.items) > 0 {
		w.written = p.items[len(p.items)-1].Position
		w.ack()
		if len(st.readers) == 0 || s.stats.Bytes > s.opt.MaxMemory/2 {
			s.release(st, w.written)
		}
	}
}
