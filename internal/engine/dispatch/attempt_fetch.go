package dispatch

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"reparto/internal/core/balance"
	"reparto/internal/core/task"
	"reparto/internal/engine/problem"
	"reparto/internal/wire/portion"
)

// Some payloads are only in the store. They are read after the task has been assigned,
// and before the assignment enters its session's send queue. A limited number of goroutines
// read them, for the sessions in turn; everything else continues meanwhile. Until the
// payload has been read, the assignment is only reserved (see sendQueue.reserve) and its
// worker has received nothing. So a cancel just takes it back. If the payload can't be
// read, or if the session ends first, the task returns to its queue, and the attempt does
// not count.

// readRetryPause is how long a task waits after its payload could not be read.
const readRetryPause = time.Second

// maxFetched is how many bytes of fetched payloads may wait in a send queue before reading
// for it pauses.
const maxFetched = 4 * MaxFrameBytes

var (
	errReadLimit   = errors.New("the store did not answer within the read limit")
	errNotInStore  = errors.New("the store does not have it")
	errReadsHang   = errors.New("the store answers no read")
	errSessionGone = errors.New("the session ended before the payload was read")
)

// fetch is the read of an assignment's payload. It is valid while it is in its session's
// map.
type fetch struct {
	ses      *session
	a        Assignment
	carry    map[string]string       // replaces some of the metadata in the store; nil: none
	absent   bool                    // payload and metadata must be read
	after    *task.After             // if set, the inputs must be read
	run      *runFetch               // if set, the saves must be read
	parent   *parentCheck            // if set, the task's parent must be read
	cleanUp  *cleanUpCheck           // if set, the task is a clean-up that has not begun
	page     *notePage               // may have these; nil: none
	notes    []task.Note             // set by the read of the page
	outdated []balance.OutdatedInput // set by the read
	deadline time.Time               // of the read; zero before the read begins
	overdue  bool                    // the task was given back, but the read still hangs
	fromBlob bool                    // it is a read from the blob store, which keeps its own time limit
}

// fetches are the reads of one session. Dispatcher.mu guards all fields except unsent and
// full.
type fetches struct {
	fetching map[uint64]*fetch // by token
	unread   []*fetch          // not being read yet, in order
	queued   bool              // the session is in reader.queue
	unsent   atomic.Int64      // bytes of fetched payloads in the send queue
	full     atomic.Bool       // reading pauses until the send queue has room
}

// reader schedules the reads of all sessions, from the store and from the blob store.
// Dispatcher.mu guards the fields from queue on.
type reader struct {
	ctx        context.Context // for all reads in the background
	cancel     context.CancelFunc
	goroutines sync.WaitGroup
	results    chan struct{} // has a token for each of the resultReads
	// adopted and marks are how many tasks of a node journal, and how many marks, are read at a time.
	adopted, marks *portion.Size

	queue         []*session // sessions with unread payloads and room for them
	page          *notePage  // the latest
	running       int
	overdue       int       // how many of the running reads hang
	links, copies blobReads // URLs and contents of payloads in the blob store

	failureLog rate.Sometimes
	unlogged   int // failures since the last log line
}

func newReader(o *Options) reader {
	ctx, cancel := context.WithCancel(context.Background()) // reads last as long as the Dispatcher
	return reader{
		ctx: ctx, cancel: cancel, results: make(chan struct{}, resultReads),
		failureLog: rate.Sometimes{Interval: readRetryPause},
		links:      blobReads{most: maxLinks}, copies: blobReads{most: maxCopies, contents: true},
		adopted: portion.NewSize(portion.LeastRows, adoptPage, o.ReadLimit),
		marks:   portion.NewSize(portion.LeastRows, maxLookup, o.ReadLimit),
	}
}

// enqueue adds a session to the queue if it has unread payloads and room for them.
func (r *reader) enqueue(ses *session) {
	if !ses.queued && len(ses.unread) > 0 && !ses.full.Load() {
		ses.queued = true
		r.queue = append(r.queue, ses)
	}
}

// next returns the next payload to read from the store, or nil. The sessions take turns.
func (r *reader) next() *fetch {
	for len(r.queue) > 0 {
		ses := r.queue[0]
		r.queue[0] = nil
		r.queue = r.queue[1:]
		ses.queued = false
		for len(ses.unread) > 0 && !ses.needs(ses.unread[0]) {
			ses.unread = ses.unread[1:]
		}
		if len(ses.unread) == 0 {
			ses.unread = nil
			continue
		}
		if ses.isFull() {
			continue
		}
		f := ses.unread[0]
		ses.unread[0] = nil
		ses.unread = ses.unread[1:]
		r.enqueue(ses)
		return f
	}
	return nil
}

// fetch starts to read the payload of an assignment. The caller holds d.mu.
func (d *Dispatcher) fetch(f *fetch) {
	ses := f.ses
	if ses.fetching == nil {
		ses.fetching = map[uint64]*fetch{}
	}
	ses.fetching[f.a.Token] = f
	ses.unread = append(ses.unread, f)
	d.reader.enqueue(ses)
	d.startReads()
}

// startReads starts as many reads as MaxReads allows. The caller holds d.mu.
func (d *Dispatcher) startReads() {
	for d.reader.running < d.opt.MaxReads {
		f := d.nextFetch()
		if f == nil {
			return
		}
		d.reader.running++
		d.reader.goroutines.Go(func() { d.read(f) })
	}
}

// nextFetch returns the next payload to read, or nil. The caller holds d.mu.
func (d *Dispatcher) nextFetch() *fetch {
	if d.phase.closed {
		return nil
	}
	f := d.reader.next()
	if f != nil {
		f.deadline = d.now().Add(d.opt.ReadLimit)
	}
	return f
}

// needs reports whether the payload must still be read. The caller holds Dispatcher.mu.
func (s *fetches) needs(f *fetch) bool { return s.fetching[f.a.Token] == f }

// isFull reports whether the send queue holds enough fetched payloads. If so, releaseFetched
// resumes the reading.
func (s *fetches) isFull() bool {
	if s.unsent.Load() < maxFetched {
		return false
	}
	s.full.Store(true)
	if s.unsent.Load() < maxFetched { // releaseFetched may have run before full was set
		s.full.Store(false)
		return false
	}
	return true
}

// releaseFetched subtracts the fetched payloads of a frame that was taken from the
// send queue.
func (d *Dispatcher) releaseFetched(s *session, f *Frame) {
	if s.unsent.Load() == 0 {
		return
	}
	taken := 0
	for i := range f.Assign {
		if f.Assign[i].Fetched {
			taken += f.Assign[i].contentBytes()
		}
	}
	if s.unsent.Add(-int64(taken)) >= maxFetched || !s.full.Load() {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	s.full.Store(false)
	d.reader.enqueue(s)
	d.startReads()
	d.startBlobReads(&d.reader.copies)
}

// read reads one payload after another until none is left.
func (d *Dispatcher) read(f *fetch) {
	for f != nil {
		ctx, cancel := context.WithTimeoutCause(d.reader.ctx, f.deadline.Sub(d.now()), errReadLimit)
		r, err := d.readContent(ctx, f)
		cancel()
		d.mu.Lock()
		if f.overdue {
			d.reader.overdue--
		}
		d.completeFetch(f, r, err)
		if f = d.nextFetch(); f == nil {
			d.reader.running--
		}
		d.mu.Unlock()
	}
}

// readContent completes the assignment of f. It returns the stored task if it has read that.
func (d *Dispatcher) readContent(ctx context.Context, f *fetch) (r *task.Record, err error) {
	if f.absent {
		if r, err = d.opt.Store.Get(ctx, f.a.TaskID); r == nil || err != nil {
			return nil, orError(err, errNotInStore)
		}
		f.a.Payload, f.a.Metadata = r.Payload, r.Metadata
	}
	if f.after != nil {
		err = d.readInputs(ctx, f)
	}
	if f.run != nil && err == nil {
		err = f.run.read(ctx, d, f)
	}
	if f.cleanUp != nil && err == nil {
		err = f.cleanUp.read(ctx, d)
	}
	if f.parent != nil && err == nil { // last, so that little time passes until the assignment is sent
		err = f.parent.read(ctx, holder{d})
	}
	return r, err
}

// completeFetch sends an assignment once its payload has been read, or gives its task
// back. The caller holds d.mu.
func (d *Dispatcher) completeFetch(f *fetch, r *task.Record, err error) {
	ses := f.ses
	if !ses.needs(f) || d.runs.withholdChild(f) {
		return
	}
	if f.run != nil && err == nil && len(f.outdated) == 0 {
		if _, unfinished := d.state.RunInfo(f.run.ref); !unfinished {
			return // the cancel that follows its write takes the assignment back
		}
		err = d.runs.replay(f)
	}
	if isDamage(err) {
		d.failDamagedFetch(f, err)
		return
	}
	if err != nil {
		d.failFetch(f, err)
		return
	}
	if d.awaitAgain(f) || d.runs.withholdCleanUp(f) {
		return
	}
	delete(ses.fetching, f.a.Token)
	a := f.a
	if d.trails != nil && r != nil {
		d.traceFetched(ses, &a, f.carry, r)
	}
	d.sendFetched(ses, a)
	d.settle()
}

// sendFetched sends an assignment whose payload was read from the store. The caller holds d.mu and
// must call settle afterwards.
func (d *Dispatcher) sendFetched(ses *session, a Assignment) {
	if a.Fetched = true; a.usesBlobs() {
		d.fetchBlob(ses, a)
		return
	}
	d.problems.Mend(problem.Payloads, a.TaskID)
	ses.unsent.Add(int64(a.contentBytes()))
	d.putDurable(ses, a)
}

// failFetch returns a task to its queue after a failed read, to wait there for a pause.
// The caller holds d.mu.
func (d *Dispatcher) failFetch(f *fetch, err error) {
	r := &d.reader
	r.unlogged++
	r.failureLog.Do(func() {
		d.log.Error("the payload of a task can't be read; the task waits",
			"task_id", f.a.TaskID, "error", err, "for", readRetryPause, "others", r.unlogged-1)
		r.unlogged = 0
	})
	d.retryFetch(f, err, readRetryPause)
}

// retryFetch reports a failed read as a stall, and makes its task wait. The caller holds d.mu.
func (d *Dispatcher) retryFetch(f *fetch, err error, pause time.Duration) {
	details := problem.Details("error", err, "in_blob_store", f.fromBlob)
	fact := problem.Fact{Kind: problem.Payloads, Function: f.a.Function, Details: details}
	d.problems.Fail(fact, f.a.TaskID, pause+2*d.opt.ReadLimit)
	d.undoFetch(d.now(), f, err, pause)
	d.settle()
}

// undoFetch undoes an assignment that was not sent. The caller holds d.mu and must call
// settle afterwards.
func (d *Dispatcher) undoFetch(now time.Time, f *fetch, cause error, pause time.Duration) {
	delete(f.ses.fetching, f.a.Token)
	f.ses.unreserve()
	if d.trails != nil {
		d.trails.attemptEnded(f.ses, f.a.Token, AttemptEnd{Kind: NotSent, Reason: cause.Error()})
	}
	d.state.Unassign(now, f.ses.core, f.a.Token, pause)
}

// cancelFetch takes back an assignment with an unread payload. It returns false if there
// is none; then the worker must receive a cancel. The caller holds d.mu and must call
// settle afterwards.
func (d *Dispatcher) cancelFetch(ses *session, token uint64, reason string) bool {
	f := ses.fetching[token]
	if f == nil {
		return false
	}
	d.undoFetch(d.now(), f, errors.New(reason), 0)
	return true
}

// dropFetches discards the reads of a session that has ended; the state takes back its
// assignments. The caller holds d.mu.
func (d *Dispatcher) dropFetches(ses *session, cause error) {
	if d.trails != nil {
		for token := range ses.fetching {
			d.trails.attemptEnded(ses, token, AttemptEnd{Kind: NotSent, Reason: errSessionGone.Error() + ": " + cause.Error()})
		}
	}
	ses.fetching, ses.unread = nil, nil
}

// sweepReads handles a store that ignores time limits: if a read hangs, its task is given
// back. If all reads hang, so are the tasks that wait for a read. The caller holds d.mu.
func (d *Dispatcher) sweepReads(now time.Time) {
	if d.reader.running == 0 {
		return
	}
	for ses := range d.sessions.live {
		for _, f := range ses.fetching {
			switch {
			case f.fromBlob:
			case f.deadline.IsZero() && d.reader.overdue >= d.opt.MaxReads:
				d.failFetch(f, errReadsHang)
			case !f.deadline.IsZero() && now.Sub(f.deadline) > d.opt.Heartbeat/sweeps: // the time limit did not end it
				f.overdue = true
				d.reader.overdue++
				d.failFetch(f, errReadLimit)
			}
		}
	}
}
