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
	from   Position // the query reads the items after it
	remote bool     // another balancer holds the task now
}

// poll reads the new notes of the followed tasks that other balancers hold. It returns the time
// until its next call, or 0 if no stream has a reader.
func (s *Streams) poll(ctx context.Context) time.Duration {
	followed, foundItems := s.followed(), false
	followed = slices.DeleteFunc(followed, func(p *polling) bool {
		p.remote = s.holder.Elsewhere(p.st.id)
		return !p.remote && !p.st.wasRemote // one more query gets what the last holder wrote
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
			p.st.wasRemote = p.remote
			if len(found[p.st.id]) > 0 {
				s.found(p, found[p.st.id])
				foundItems = true
			}
		}
	}
	return s.notePolled(followed, foundItems)
}

// followed returns the streams in the mode readFromStore whose followers wait. It frees what their
// readers have had time to read.
func (s *Streams) followed() (all []*polling) {
	s.mu.Lock()
	defer s.mu.Unlock()
	ages := time.Since(s.lastAged) >= Interval
	if ages {
		s.lastAged = time.Now()
	}
	for _, st := range s.tasks {
		if st.mode() == writtenHere {
			continue
		}
		if ages {
			s.release(st, st.aged)
			st.aged = st.last()
		}
		if slowest := st.slowestFollower(); slowest != nil {
			all = append(all, &polling{st: st, from: later(slowest.scanned, st.last())})
		}
	}
	return all
}

// slowestFollower returns the follower that is furthest behind, or nil. The caller holds Streams.mu.
func (st *stream) slowestFollower() (slowest *Reader) {
	for r := range st.readers {
		follows := r.req.Follow && r.begun
		if follows && (slowest == nil || r.scanned.Before(slowest.scanned)) {
			slowest = r
		}
	}
	return slowest
}

// found passes the new notes of a task to its readers: through the tail, or by sending them to the store.
func (s *Streams) found(p *polling, notes []task.Note) {
	items, err := decodeAfter(notes, p.from)
	bytes, st := MemoryBytes(items), p.st
	s.mu.Lock()
	defer s.mu.Unlock()
	defer st.wakeReaders()
	// During the query, a worker here may have begun to write, or the readers may have left.
	isWanted := st.mode() == readFromStore && len(st.readers) > 0
	followsTail := err == nil && !p.from.Before(st.last())
	fits := s.stats.Bytes+bytes <= s.opt.MaxMemory/2 // the rest is for workers
	if isWanted && followsTail && fits {
		if p.from != st.last() {
			s.restart(st, p.from)
		}
		st.tail = append(st.tail, items...)
		s.stats.Bytes += bytes
		if task.NoteBytes(notes) < pollBytes { // the tail has all that the store has
			return
		}
	}
	for r := range st.readers {
		r.stale = true
	}
}
