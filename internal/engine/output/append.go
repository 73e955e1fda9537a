package output

import "reparto/internal/core/task"

const (
	// dueBytes is how much unwritten output of a task is written without waiting for Interval.
	dueBytes = 64 << 10
	// maxUnwritten limits the unwritten output of one task, in bytes. Only a worker that does not wait
	// for acknowledgements reaches it.
	maxUnwritten = 4 << 20
)

// Acker receives acknowledgements for a worker.
type Acker interface {
	// AckOutput reports that the worker need not keep the items of an assignment up to number. It
	// must neither block nor call Streams.
	AckOutput(token, number uint64)
}

// Source is the current attempt of a task that this balancer holds.
type Source struct {
	TaskID  string
	Attempt int32
	Token   uint64
	// Acker is nil if the attempt sends no more items.
	Acker Acker
	// First says that the task has had no output, so that the store has none.
	First bool
	// Continues says that the output of earlier attempts counts too, as after a saved step.
	Continues bool
	// Life gives the steps of its items their names.
	Life task.Life
}

// writer is the state of a stream whose items come from a worker of this balancer.
type writer struct {
	from Source
	// started says that an item has come, which puts the stream into the mode writtenHere.
	started   bool
	written   Position // the items up to it are stored, or were refused
	taken     Position // the items up to it are part of a Write
	unwritten int      // bytes
	due       bool     // it is in Streams.due
	// ended says that the task's last record has no running attempt, and finished that it has an
	// outcome. marked is the last Mark that was stored for such an end.
	ended, finished bool
	marked          Position

	progress      Item // its Kind is Mark if there is none
	progressSeq   int  // counts the changes of progress
	progressSaved int  // the progressSeq in the store
	index         index
}

// writerOf returns the stream of a source with its writer. The caller holds s.mu.
func (s *Streams) writerOf(from Source) (*stream, *writer) {
	st := s.streamOf(from.TaskID)
	w := st.w
	if w == nil {
		w = &writer{index: index{complete: from.First}}
		st.w, s.writing[st] = w, struct{}{}
		s.writers.Add(1)
		wake(s.busy)
		if !from.First {
			s.unindexed = append(s.unindexed, st)
			wake(s.unknown)
		}
	}
	if from.Acker == nil && from.Token == w.from.Token {
		from.Acker = w.from.Acker
	}
	w.from, w.ended, w.finished = from, false, false
	return st, w
}

// Append adds items of an attempt, and passes them to the readers at once. They are acknowledged
// after their write. It drops those that it has had, and sets the attempt of the others. It keeps
// their bodies, but not the slice.
func (s *Streams) Append(from Source, items []Item) {
	s.mu.Lock()
	defer s.mu.Unlock()
	st, w := s.writerOf(from)
	repeated := false
	for _, it := range items {
		if it.Attempt = from.Attempt; it.Number == 0 {
			continue
		}
		if !w.started {
			w.started, w.written = true, Position{it.Attempt, it.Number - 1}
			s.restart(st, w.written)
		}
		if st.last().Before(it.Position) {
			it.Step = from.Life.OutputStep(it.Step)
			s.add(st, it)
		} else {
			repeated = true
		}
	}
	if repeated { // the acknowledgement may have been lost with a connection
		w.ack()
	}
	if w.unwritten >= dueBytes && s.makeDue(st) {
		s.holder.WriteSoon()
	}
	if s.isHurried(st) {
		wake(s.urgent)
	}
	st.wakeReaders()
}

// add adds the next item, or a Mark if there is no room for it. The caller holds s.mu.
func (s *Streams) add(st *stream, it Item) {
	w := st.w
	if it.Kind == Progress {
		w.progress = it
		w.progressSeq++
	}
	it = s.admit(it, w.unwritten)
	if n := len(st.tail); n > 0 && it.Kind == Mark {
		if last := &st.tail[n-1]; last.Kind == Mark && last.Attempt == it.Attempt && w.taken.Before(last.Position) {
			last.Number = it.Number
			return
		}
	}
	st.tail = append(st.tail, it)
	w.unwritten += it.storedBytes()
	s.stats.Bytes += it.memoryBytes()
}

// admit counts an item of a task with this many unwritten bytes. It returns a Mark in its place if
// there is no room. The caller holds s.mu.
func (s *Streams) admit(it Item, unwritten int) Item {
	if it.Kind == Mark {
		return it
	}
	s.stats.Items++
	if s.stats.Bytes+len(it.Body) > s.opt.MaxMemory || unwritten > maxUnwritten {
		s.stats.Dropped++
		return Item{Position: it.Position}
	}
	return it
}

// End reports the number of an attempt's last item, which its result names. Call it before the
// result changes the task.
func (s *Streams) End(from Source, number uint64) {
	s.Append(from, []Item{{Position: Position{Number: number}}})
}

// SetProgress sets the latest progress for a worker that sends none as items.
func (s *Streams) SetProgress(from Source, progress Item) {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, w := s.writerOf(from)
	if w.progress.Attempt != from.Attempt || w.progress.Number == 0 {
		progress.Attempt, w.progressSeq = from.Attempt, w.progressSeq+1
		w.progress = progress
	}
}

func (w *writer) ack() {
	if w.from.Acker != nil && w.written.Attempt == w.from.Attempt && w.written.Number > 0 {
		w.from.Acker.AckOutput(w.from.Token, w.written.Number)
	}
}

// makeDue adds a stream to those of the next write, and reports whether it was not among them. The
// caller holds s.mu.
func (s *Streams) makeDue(st *stream) bool {
	if st.w.due {
		return false
	}
	st.w.due, s.due = true, append(s.due, st)
	return true
}

// tick makes all unwritten output due, and frees what readers have had time to read. It reports
// whether there are writers left.
func (s *Streams) tick() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	added := false
	for st := range s.writing {
		w := st.w
		if st.mode() == writtenHere {
			s.release(st, st.aged)
			st.aged = w.written
		}
		if s.dirty(w) {
			added = s.makeDue(st) || added
		} else {
			s.retire(st)
		}
	}
	if added {
		s.holder.WriteSoon()
	}
	return len(s.writing) > 0
}

// dirty reports whether the store lacks a change of the writer.
func (s *Streams) dirty(w *writer) bool {
	unmarked := w.ended && w.marked != w.written
	return w.unwritten > 0 || w.progressSaved != w.progressSeq || unmarked || !w.finished && w.index.exceeds(s.opt.MaxTask)
}

// retire removes a writer that is not dirty, unless its attempt runs. The caller holds s.mu.
func (s *Streams) retire(st *stream) {
	if w := st.w; !w.ended || w.due || !w.index.complete && !w.finished {
		return
	}
	st.w = nil
	delete(s.writing, st)
	s.writers.Add(-1)
	s.dropIfUnused(st)
}
