package dispatch

import (
	"context"
	"errors"
	"slices"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/problem"
	"reparto/internal/wire/method"
	"reparto/internal/wire/remedy"
)

// Some payloads are in the blob store. The worker downloads such a payload by itself: the
// assignment gets a URL just before it enters the session's send queue, so that the URL is valid
// for as long as the task. Workers that can't do that, and balancers with another blob store,
// get the content instead, if it is within the payload limit. A few goroutines fetch URLs and
// contents, each apart from the other and from reads of the store, so that a slow blob store
// delays only the tasks that need it. For everything else, these reads are like those in
// attempt_fetch.go.

// Blobs gives access to payloads in the blob store. The methods may block, but not longer
// than the time limit of the blob store. No error contains a URL.
type Blobs interface {
	// Download returns where to get a payload within the given time.
	Download(ctx context.Context, b *task.Blob, valid time.Duration) (*Download, error)
	// Read returns a payload.
	Read(ctx context.Context, b *task.Blob) ([]byte, error)
}

// Download is an HTTP request for a payload or a result in the blob store. The URL is a
// secret.
type Download struct {
	URL    string
	Header map[string]string
	Blob   *task.Blob
}

// ErrBlobMissing means that a payload is not in the blob store, or is damaged there. The
// attempt fails.
var ErrBlobMissing = errors.New("the payload is not in the blob store, or it is damaged there")

// errNoBlobs means that the balancer was started without a blob store.
var errNoBlobs = errors.New("the payload is in a blob store, and this balancer was started without one: start it with --blobs")

// noBlobsPause is how long a task waits after it could not be assigned for that reason.
const noBlobsPause = 10 * time.Second

// The maximum numbers of concurrent reads. Each copy takes as much memory as a payload.
const (
	maxLinks  = 32
	maxCopies = 4
)

// blobReads are reads from the blob store, guarded by Dispatcher.mu.
type blobReads struct {
	most     int  // how many may run
	contents bool // they read contents, not URLs
	queue    []*fetch
	running  int
}

// largestPayload returns the largest payload that a worker accepts, in a message or from the
// blob store; 0: any.
func (d *Dispatcher) largestPayload(r *Registration) int {
	most := d.opt.MaxPayload
	// With its envelope, the largest request of a method exceeds what gRPC's libraries receive by default.
	hasMethods := method.HasUnary(r.Functions)
	takesLargeRequests := r.LargeMessages || r.MaxPayload > 0 || r.Node != ""
	if hasMethods && takesLargeRequests {
		most = task.MaxMethodMessage(most)
	}
	switch {
	case d.opt.Blobs == nil && (!hasMethods || takesLargeRequests):
		return r.MaxPayload
	case d.opt.Blobs == nil:
		return most
	case r.Blobs && r.MaxBlob == 0:
		return r.MaxPayload
	case r.Blobs:
		most = max(most, r.MaxBlob)
	}
	if r.MaxPayload > 0 {
		most = min(most, r.MaxPayload)
	}
	return most
}

// fetchBlob completes an assignment with a payload in the blob store. The send queue must have a
// reservation for it. The caller holds d.mu.
func (d *Dispatcher) fetchBlob(ses *session, a Assignment) {
	f := &fetch{ses: ses, a: a, fromBlob: true}
	if ses.fetching == nil {
		ses.fetching = map[uint64]*fetch{}
	}
	ses.fetching[a.Token] = f
	if d.opt.Blobs == nil {
		if !d.phase.closed {
			d.reader.goroutines.Go(func() { d.completeBlob(f, errNoBlobs) }) // not now: settle may be running
		}
		return
	}
	reads := &d.reader.copies
	if ses.core.Blobs || a.Blob == nil {
		reads = &d.reader.links
	}
	reads.queue = append(reads.queue, f)
	d.startBlobReads(reads)
}

// startBlobReads starts as many reads as are allowed. The caller holds d.mu.
func (d *Dispatcher) startBlobReads(r *blobReads) {
	for r.running < r.most {
		f := d.nextBlobRead(r)
		if f == nil {
			return
		}
		r.running++
		d.reader.goroutines.Go(func() { d.readBlobs(r, f) })
	}
}

// nextBlobRead returns the next payload to read, or nil. The caller holds d.mu.
func (d *Dispatcher) nextBlobRead(r *blobReads) *fetch {
	if d.phase.closed {
		return nil
	}
	return r.next()
}

// next removes the next payload to read from the queue, or returns nil. It skips sessions that
// have enough unsent ones.
func (r *blobReads) next() *fetch {
	for i := 0; i < len(r.queue); i++ {
		f := r.queue[i]
		if f.ses.needs(f) && r.contents && f.ses.isFull() {
			continue
		}
		copy(r.queue[i:], r.queue[i+1:])
		r.queue[len(r.queue)-1] = nil
		r.queue = r.queue[:len(r.queue)-1]
		if f.ses.needs(f) {
			return f
		}
		i--
	}
	return nil
}

// readBlobs reads one payload after another until none is left.
func (d *Dispatcher) readBlobs(r *blobReads, f *fetch) {
	for f != nil {
		ctx, cancel := context.WithTimeoutCause(d.reader.ctx, d.opt.ReadLimit, errReadLimit)
		err := d.signInputs(ctx, &f.a)
		switch {
		case err != nil || f.a.Blob == nil:
		case r.contents:
			f.a.Payload, err = d.opt.Blobs.Read(ctx, f.a.Blob)
		default:
			f.a.Download, err = d.opt.Blobs.Download(ctx, f.a.Blob, time.Until(f.a.Deadline))
		}
		cancel()
		d.completeBlob(f, err)
		d.mu.Lock()
		if f = d.nextBlobRead(r); f == nil {
			r.running--
		}
		d.mu.Unlock()
	}
}

// completeBlob sends an assignment once its payload has been read, or gives its task back.
func (d *Dispatcher) completeBlob(f *fetch, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	ses := f.ses
	switch {
	case !ses.needs(f):
		return
	case errors.Is(err, ErrBlobMissing):
		d.failBlob(f, err)
		return
	case errors.Is(err, errNoBlobs):
		d.log.Error("a task can't be assigned; it waits",
			"task_id", f.a.TaskID, "error", remedy.Fit(err.Error()), "for", noBlobsPause)
		d.retryFetch(f, err, noBlobsPause)
		return
	case err != nil:
		d.failFetch(f, err)
		return
	}
	delete(ses.fetching, f.a.Token)
	d.problems.Mend(problem.Payloads, f.a.TaskID)
	f.a.Fetched = true
	ses.unsent.Add(int64(f.a.contentBytes()))
	d.putDurable(ses, f.a)
	d.settle()
}

// failBlob fails an attempt that could not begin, since its payload is missing. The caller
// holds d.mu.
func (d *Dispatcher) failBlob(f *fetch, err error) {
	delete(f.ses.fetching, f.a.Token)
	f.ses.unreserve()
	failure := &task.Failure{Reason: task.ReasonBlobMissing, Message: err.Error(), Retry: true}
	if d.trails != nil {
		d.trails.attemptEnded(f.ses, f.a.Token, AttemptEnd{Kind: Answered, Failure: failure})
	}
	now := d.now()
	d.state.Posted(now, f.ses.core, f.a.Token)
	d.state.Result(now, f.ses.core, &Result{TaskID: f.a.TaskID, Attempt: f.a.Attempt, Token: f.a.Token, Failure: failure})
	d.settle()
}

// Exist returns which of the tasks exist, here or in the store. Each read of the store takes at most
// StoreLimit.
func (d *Dispatcher) Exist(ctx context.Context, ids []string) (map[string]bool, error) {
	exist := make(map[string]bool, len(ids))
	if d.opt.Store != nil {
		stored, err := d.lookups.GetMany(ctx, slices.Compact(slices.Sorted(slices.Values(ids))))
		if err != nil {
			return nil, &StoreError{err}
		}
		for i := range stored {
			exist[stored[i].ID] = true
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, id := range ids {
		if d.state.Knows(id) || d.committer.unrecorded[id] != nil {
			exist[id] = true
		}
	}
	return exist, nil
}

// markUsedBlobs adds a task.UsedBlob to the next write for each object of the jobs whose outcomes are on disk. If a crash
// loses the mark, the object only stays longer.
func (c *committer) markUsedBlobs(written []task.Change) {
	for i := range written {
		r := written[i].Record
		if r == nil || r.Blob == nil && r.Outcome.Blob == nil {
			continue
		}
		for _, mark := range r.UsedBlobs() {
			c.add(task.Change{Setting: mark})
			c.join()
		}
	}
}
