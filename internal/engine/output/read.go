package output

import (
	"context"
	"errors"
	"slices"

	"reparto/internal/core/task"
)

// Limits of a Batch.
const (
	maxBatchItems = 1024
	maxBatchBytes = 256 << 10
)

// Request selects what a Reader returns.
type Request struct {
	After Position
	Kinds Kinds
	// Follow says that the reader waits for further items.
	Follow bool
	// TakePage is called by Next before it reads a page from the store, and reports whether there is PageMemory
	// for that. It is not called once the reader has reached the end, where most pages are nearly empty. It must not
	// block. Default: there always is.
	TakePage func() bool
}

// ErrNoPage is the error of Next if Request.TakePage has refused. Next may be called again.
var ErrNoPage = errors.New("there is no memory for a page of output")

// Batch is consecutive items of one attempt, without those of other kinds. Only the first may have Begins.
type Batch struct {
	Items []Item
	// Restarted says that a later attempt begins with it.
	Restarted bool
	// Skipped is how many items are missing before Items.
	Skipped uint64
}

// Reader reads the output of one task. Only one goroutine may use it.
type Reader struct {
	s       *Streams
	st      *stream
	req     Request
	ready   chan struct{}
	pos     Position // of the last item that Next has passed
	buf     []Item   // after pos
	filled  int      // the memory of buf when it was filled
	attempt int32    // the task's last that began anew, as far as Saw has reported
	left    int      // bytes until a reader that does not follow stops, even if more have come

	// Guarded by Streams.mu:
	scanned Position // all items up to it are in buf, were passed, or are lost
	stale   bool     // the store may have items that the stream does not know of
	begun   bool     // it has read the store to its end once
}

// Open returns a Reader, which the caller must close.
func (s *Streams) Open(taskID string, req Request) *Reader {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.streamOf(taskID)
	r := &Reader{s: s, st: st, req: req, ready: make(chan struct{}, 1), pos: req.After, scanned: req.After, stale: true, left: mostMaxTask + 2*maxUnwritten}
	if st.readers == nil {
		st.readers = map[*Reader]struct{}{}
	}
	st.readers[r] = struct{}{}
	s.stats.Readers++
	wake(s.polled)
	return r
}

// Close releases the Reader.
func (r *Reader) Close() {
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	delete(r.st.readers, r)
	r.s.stats.Readers--
	r.s.dropIfUnused(r.st)
}

// Ready returns a channel that receives when Next may have more.
func (r *Reader) Ready() <-chan struct{} { return r.ready }

// Buffered returns the memory of the items that Next has read last, in bytes. The last Batch is a
// part of them.
func (r *Reader) Buffered() int { return r.filled }

// Rewind goes back to an earlier result of Position, and frees the items that were read since.
func (r *Reader) Rewind(to Position) {
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	r.pos, r.scanned, r.buf, r.stale = to, to, nil, true
	r.left += 2 * maxBatchBytes // at least what the last Batch has used
}

// Position returns the position after the last Batch.
func (r *Reader) Position() Position { return r.pos }

// Saw reports a state of the task. Next then returns all items that came before it, and a restart if
// a later attempt has begun.
func (r *Reader) Saw(rec *task.Record) {
	if n := len(rec.Attempts); n > 0 {
		last := rec.Attempts[n-1].Number
		if rec.State == task.Succeeded && rec.Outcome.Attempt > 0 && rec.Outcome.Attempt < last {
			last++ // the items of the last attempt don't count
		}
		// An assignment that reaches no worker is taken back, and the attempt before it may go on or win.
		if r.pos.Number == 0 && int(r.pos.Attempt) > last && (rec.State == task.Running || rec.State.Terminal()) {
			r.Rewind(Position{Attempt: int32(last)})
		}
		if first := rec.Run().FirstSave; first > 0 {
			last = min(last, first) // later attempts continue its output
		}
		r.attempt = int32(last)
	}
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	newItemsPassHere := r.st.mode() == writtenHere && !r.st.w.ended
	if rec.HasOutput && !newItemsPassHere {
		r.stale = true
	}
}

// Next returns the next Batch, or false if there is none now. It blocks only for the store.
func (r *Reader) Next(ctx context.Context) (Batch, bool, error) {
	for {
		if b := r.batch(); len(b.Items) > 0 || b.Restarted || b.Skipped > 0 {
			return b, true, nil
		}
		if !r.req.Follow && r.left <= 0 {
			return Batch{}, false, nil
		}
		if more, err := r.fill(ctx); err != nil {
			return Batch{}, false, err
		} else if r.filled = MemoryBytes(r.buf); !more {
			break
		}
	}
	if r.pos.Attempt == 0 || r.pos.Attempt >= r.attempt {
		return Batch{}, false, nil
	}
	r.pos = Position{Attempt: r.attempt}
	return Batch{Restarted: true}, true, nil
}

// batch takes a Batch from buf. It is empty only if buf is then.
func (r *Reader) batch() (b Batch) {
	for bytes := 0; len(r.buf) > 0 && len(b.Items) < maxBatchItems && bytes < maxBatchBytes; r.buf = r.buf[1:] {
		it, from := &r.buf[0], r.pos
		if !from.Before(it.Position) {
			continue
		}
		if from.Attempt != it.Attempt {
			if len(b.Items) > 0 || b.Skipped > 0 || b.Restarted {
				break
			}
			b.Restarted, from = from.Attempt != 0, Position{Attempt: it.Attempt}
		}
		missing := it.Number - from.Number
		if it.Kind != Mark && missing > 0 {
			missing--
		}
		if (missing > 0 || it.Begins) && len(b.Items) > 0 {
			break
		}
		b.Skipped, r.pos = b.Skipped+missing, it.Position
		r.left -= it.storedBytes()
		if it.Kind != Mark && r.req.Kinds.Has(it.Kind) {
			b.Items, bytes = append(b.Items, *it), bytes+len(it.Body)
		}
	}
	if len(r.buf) == 0 {
		r.buf = nil // an empty slice would keep its page in memory while the reader waits
	}
	return b
}

// fill puts the next items into buf, and reports whether there may be any.
func (r *Reader) fill(ctx context.Context) (more bool, err error) {
	s, st := r.s, r.st
	s.mu.Lock()
	from, base := r.scanned, st.base
	if !r.stale && !from.Before(base) {
		defer s.mu.Unlock()
		tail := after(st.tail, from)
		n := 0
		for bytes := 0; n < min(len(tail), maxBatchItems) && bytes < maxBatchBytes; n++ {
			bytes, r.scanned = bytes+len(tail[n].Body), tail[n].Position
		}
		r.buf = slices.Clone(tail[:n])
		return n > 0, nil
	}
	r.stale = false
	takePage := r.req.TakePage
	if r.begun {
		takePage = nil
	}
	s.mu.Unlock()
	found, err := s.read(ctx, pageOf(st.id, namesAfter(from)), takePage)
	notes := found[st.id]
	if err == nil {
		r.buf, err = decodeAfter(notes, from)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if n := len(r.buf); n > 0 {
		r.scanned = r.buf[n-1].Position
	}
	if err != nil || len(r.buf) > 0 && task.NoteBytes(notes) >= pageBytes {
		r.stale = true
	} else {
		r.scanned, r.begun = later(r.scanned, base), true
	}
	return true, err
}

// read waits for its turn, and reads notes. It calls takePage, which may be nil, only then: readers that wait
// hold no memory.
func (s *Streams) read(ctx context.Context, q task.NoteQuery, takePage func() bool) (map[string][]task.Note, error) {
	select {
	case s.reads <- struct{}{}:
		defer func() { <-s.reads }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if takePage != nil && !takePage() {
		return nil, ErrNoPage
	}
	return s.holder.Notes(ctx, q)
}

// LatestProgress returns, by ID, the latest progress of the last attempt of each task that has one, or of
// those that this attempt continues. It may block for one call of the store. A damaged note counts as none.
func (s *Streams) LatestProgress(ctx context.Context, tasks []*task.Record) (map[string]Item, error) {
	latest, q := map[string]Item{}, task.NoteQuery{From: progressNote, Before: progressNote + "!"}
	s.mu.Lock()
	for _, r := range tasks {
		if st := s.tasks[r.ID]; st != nil && st.w != nil && st.w.progress.Kind == Progress {
			latest[r.ID] = st.w.progress
		} else {
			q.TaskIDs = append(q.TaskIDs, r.ID)
		}
	}
	s.mu.Unlock()
	if len(q.TaskIDs) > 0 {
		found, err := s.read(ctx, q, nil)
		if err != nil {
			return nil, err
		}
		for id, notes := range found {
			if items, err := decode(nil, notes[0].Body); err == nil && len(items) > 0 {
				latest[id] = items[0]
			}
		}
	}
	for _, r := range tasks {
		if of, first := int(latest[r.ID].Attempt), r.Run().FirstSave; of != r.LastAttempt().Number && (first == 0 || of < first) {
			delete(latest, r.ID)
		}
	}
	return latest, nil
}
