package output

import (
	"context"
	"slices"
	"time"

	"reparto/internal/core/task"
)

const (
	// maxPolled is how many tasks one query has.
	maxPolled = 2000
	// pollBytes is how much of each task it reads. Readers get the rest by themselves.
	pollBytes = 64 << 10
)

// polling is a stream in a query for new notes.
type polling struct {
	st     *stream
	from   Position
	remote bool
}

// poll reads the new notes of the followed tasks that other balancers hold. It returns the time
// until its next call, or 0 if no stream has a reader.
func (s *Streams) poll(ctx context.Context) time.Duration {
	followed, foundItems := s.followed(), false
	followed = slices.DeleteFunc(followed, func(p *polling) bool {
		p.remote = s.holder.Elsewhere(p.st.id)
		return !p.remote && !p.st.remote // one more query gets what the last holder wrote
	})
	for part := range slices.Chunk(followed, maxPolled) {
		q := task.NoteQuery{From: notePrefix, Before: progressNote, Bytes: pollBytes}
		for _, p := range part {
			q.TaskIDs, q.FromEach = append(q.TaskIDs, p.st.id), append(q.FromEach, namesAfter(p.from))
		}
		found, err := s.holder.Notes(ctx, q)
		if err != nil {
			continue // the next poll reads them
		}
		for _, p := range part {
			if p.st.remote = p.remote; len(found[p.st.id]) > 0 {
				s.found(p, found[p.st.id])
				foundItems = true
			}
		}
	}
	return s.notePolled(followed, foundItems)
}

// followed returns the streams without items of their own whose followers wait. It frees what their
// readers have had time to read.
func (s *Streams) followed() (all []*polling) {
	s.mu.Lock()
	defer s.mu.Unlock()
	ages := time.Since(s.lastAged) >= Interval
	if ages {
		s.lastAged = time.Now()
	}
	for _, st := range s.tasks {
		if st.w != nil && st.w.started {
			continue
		}
		if ages {
			s.release(st, st.aged)
			st.aged = st.last()
		}
		var p *polling
		for r := range st.readers {
			if r.req.Follow && r.begun && (p == nil || r.scanned.Before(p.from)) {
				p = &polling{st: st, from: r.scanned}
			}
		}
		if p != nil {
			p.from = later(p.from, st.last())
			all = append(all, p)
		}
	}
	return all
}

// found passes the new notes of a task to its readers.
func (s *Streams) found(p *polling, notes []task.Note) {
	items, err := decodeAfter(notes, p.from)
	bytes, st := MemoryBytes(items), p.st
	s.mu.Lock()
	defer s.mu.Unlock()
	defer st.wakeReaders()
	written := st.w != nil && st.w.started
	usable := err == nil && !written && len(st.readers) > 0 && !p.from.Before(st.last())
	if usable && s.stats.Bytes+bytes <= s.opt.MaxMemory/2 { // the rest is for workers
		if p.from != st.last() {
			s.restart(st, p.from)
		}
		st.tail = append(st.tail, items...)
		s.stats.Bytes += bytes
		if task.NoteBytes(notes) < pollBytes {
			return
		}
	}
	for r := range st.readers {
		r.stale = true
	}
}
