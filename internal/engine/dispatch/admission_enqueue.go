package dispatch

import (
	"context"
	"errors"
	"slices"
	"time"

	"reparto/internal/core/balance"
	"reparto/internal/core/task"
	"reparto/internal/engine/waits"
	"reparto/internal/wire/taskid"
)

var errNoStore = errors.New("the balancer was started without a store")

// Enqueue accepts a batch of valid durable tasks. It returns once each is on disk or
// rejected. If ctx ends first, the unfinished ones get ctx's error, and may or may not
// have been stored. A batch with many dependencies is written in portions. One with any
// waits for the write of each portion regardless of ctx.
func (d *Dispatcher) Enqueue(ctx context.Context, batch []Enqueuing) {
	to := portionEnd(batch, 0)
	if d.enqueuePortion(ctx, batch[:to], 0); to == len(batch) {
		return
	}
	graph := waits.Graph(len(batch), func(i int) *task.Task { return &batch[i].Task })
	for from := to; from < len(batch); from = to {
		to = portionEnd(batch, from)
		d.RefuseSuccessors(batch[:to], graph, from)
		d.enqueuePortion(ctx, batch[from:to], 0)
	}
}

// portionDependencies is how many dependencies the tasks of a batch may add to one write, for which
// all other durable tasks wait.
const portionDependencies = 4000

// portionEnd returns the end of the tasks from an index on that are written together.
func portionEnd(batch []Enqueuing, from int) int {
	for i, sum := from, 0; i < len(batch); i++ {
		n := batch[i].Task.Open()
		if sum > 0 && n > 0 && sum+n > portionDependencies {
			return i
		}
		sum += n
	}
	return len(batch)
}

// enqueuePortion enqueues tasks that are written together. round counts how often they have lost their unique hashes.
func (d *Dispatcher) enqueuePortion(ctx context.Context, batch []Enqueuing, round int) {
	var candidates []*Enqueuing // tasks that may exist already
	now := d.opt.WallClock()
	for i := range batch {
		b := &batch[i]
		if b.Task.ID == "" {
			b.Task.ID = newID()
		}
		b.Task.FreshID = b.Task.FreshID && IsFresh(b.Task.ID, now)
		if b.Err == nil && b.Task.OwnID && !b.Task.FreshID && d.opt.Store != nil {
			candidates = append(candidates, b)
		}
	}
	reads := d.MarkReads()
	repeated := d.findStored(ctx, candidates)
	unique := duplicates{d}.read(ctx, batch)
	graph, succeeded := d.checkGraph(ctx, batch)
	if graph != nil {
		ctx = context.WithoutCancel(ctx) // a stored task must begin its wait
		defer d.beginWaits(ctx, batch, graph, succeeded)
	}
	g, pending := d.accept(batch, graph, unique)
	defer d.compareByHash(ctx, batch)
	for _, b := range repeated {
		if overLimit(b.Err) || errors.Is(b.Err, ErrIDConflict) || b.isDuplicate() { // it is not in memory, or has just finished
			d.findConflicting(ctx, b)
		}
	}
	d.confirmRepeats(ctx, batch, reads, g)
	if len(pending) == 0 {
		return
	}
	err := g.await(ctx)
	var losers []*Enqueuing
	for _, p := range pending {
		b := &batch[p.index]
		if first := b.First(); first != nil && err == nil {
			if g.refusal(first.TaskID) == nil {
				continue
			}
			b.Err = &StoreError{errFirstRefused}
			if b.mayEnqueueAgain() {
				losers = append(losers, b)
			}
			continue
		}
		if b.Err != nil && b.First() == nil { // confirmRepeats has refused it
			continue
		}
		if b.Err = err; err == nil {
			b.Err = g.refusedRefs[p.ref]
		}
		if b.Err == ErrIDConflict && b.mayEnqueueAgain() {
			losers = append(losers, b)
		} else if b.Err == ErrIDConflict && b.Task.OwnID { // the stored task may be this one
			d.findConflicting(ctx, b)
		}
	}
	if len(losers) > 0 {
		duplicates{d}.enqueueAgain(ctx, batch, losers, round+1)
	}
	if err == nil && g.refused != nil {
		d.blameEarlier(ctx, batch)
	}
}

// compareByHash looks again at the conflicts that only a checksum has found. Version 0.1.0
// stored no checksums, so a repeat of its task matches only by the hash.
func (d *Dispatcher) compareByHash(ctx context.Context, batch []Enqueuing) {
	for i := range batch {
		if b := &batch[i]; b.Err == ErrIDConflict && b.Task.Fingerprint.Quick() {
			b.Task.Fingerprint = b.Task.Content()
			d.findConflicting(ctx, b)
		}
	}
}

// overLimit reports whether the state has refused a task only because it took it for a new one.
func overLimit(err error) bool {
	_, full := errors.AsType[*QueueFullError](err)
	_, limited := errors.AsType[*LimitError](err)
	return full || limited
}

// maxFreshAge is the largest difference between now and the time in an ID that counts as
// just made: the client may have collected a batch first, and its clock may be wrong.
const maxFreshAge = 5 * time.Minute

// IsFresh reports whether a client can have made the ID just now: it is a UUIDv7 of the
// last minutes. Other IDs are looked up even if the client calls them fresh: otherwise
// the store would find the conflict only during a write, which delays other tasks.
func IsFresh(id string, now time.Time) bool {
	created, ok := taskid.Time(id)
	return ok && now.Sub(created).Abs() <= maxFreshAge
}

// pendingTask is a task of a batch whose result depends on a write.
type pendingTask struct {
	index int
	ref   balance.Ref // not set if another task stands for it
}

// accept submits the batch to the state. It returns the group of their write, and the
// tasks that wait for it.
func (d *Dispatcher) accept(batch []Enqueuing, graph []waits.Edges, unique uniqueGroups) (g *group, pending []pendingTask) {
	pending = make([]pendingTask, 0, len(batch))
	d.mu.Lock()
	defer d.mu.Unlock()
	now := d.checkWallClock() // so that scheduled times are compared with the current wall clock
	d.reconcile()
	storeErr := d.storeProblem()
	var broken brokenLines
	for i := range batch {
		b := &batch[i]
		if err := broken.next(d, batch, i); err != nil && b.Err == nil && !b.Existed && !d.state.Knows(b.Task.ID) {
			b.Err = err
		}
		if !b.open() || refuseDependent(batch, graph, i) {
			continue
		}
		if storeErr != nil {
			b.Err = storeErr
			continue
		}
		ref, joined, err := duplicates{d}.submit(now, b, unique.of(i))
		if err != nil {
			if b.Err = err; b.First() != nil {
				pending = append(pending, pendingTask{index: i})
			}
			continue
		}
		b.Existed = joined
		b.State, b.RunAt = d.state.Where(ref)
		if !b.Existed {
			if b.State != task.Scheduled { // it may have been assigned already
				b.State = task.Queued
			}
		}
		if graph != nil {
			d.unconfirmed.note(b, graph[i])
		}
		if d.trails != nil && !b.Existed {
			d.trails.follow(&b.Task, time.Now())
		}
		if b.Swap != nil && !b.Existed {
			d.committer.join().swaps.add(b.Task.ID, b.Swap)
		}
		pending = append(pending, pendingTask{i, ref})
	}
	d.settle()
	if len(pending) > 0 {
		g = d.committer.join()
		g.checks = g.checks || d.shared() // a repeat changes nothing, but the store may have lost its task
	}
	return g, pending
}

// get returns a task from the store, nil if it does not exist, or a *StoreError. The task may have
// Damage. It blocks for at most StoreLimit.
func (d *Dispatcher) get(ctx context.Context, id string) (*task.Record, error) {
	ctx, cancel := context.WithTimeout(ctx, d.opt.StoreLimit)
	defer cancel()
	r, err := restOf(d.opt.Store.Get(ctx, id))
	if err != nil {
		return nil, &StoreError{err}
	}
	return r, nil
}

// find returns a durable task's Ref, and whether the state has the task.
func (d *Dispatcher) find(id string) (balance.Ref, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.state.Find(id)
}

// stored returns a task that is no longer in the state.
func (d *Dispatcher) stored(ctx context.Context, id string) (*task.Record, error) {
	if d.opt.Store == nil {
		return nil, ErrTaskNotFound
	}
	r, err := d.loadRecord(ctx, id)
	switch {
	case err != nil:
		return nil, err
	case r == nil:
		return nil, ErrTaskNotFound
	case r.State.Terminal():
		if _, err := (retained{d}).retainingTask(ctx, r); err != nil {
			return nil, err
		}
	}
	return r, nil
}

// loadRecord returns the record of a task that has left the state, or nil if there is
// none. The error is a *StoreError.
func (d *Dispatcher) loadRecord(ctx context.Context, id string) (*task.Record, error) {
	d.mu.Lock()
	r := d.committer.unrecorded[id]
	d.mu.Unlock()
	if r != nil {
		return r.Clone(), nil
	}
	r, err := d.get(ctx, id)
	if err != nil {
		return nil, err
	}
	return r, nil
}

// loadRecords is like loadRecord for all IDs of a batch. The records have the same
// fields as in a listing.
func (d *Dispatcher) loadRecords(ctx context.Context, batch []*Enqueuing) (map[string]*task.Record, error) {
	ids := make([]string, len(batch))
	for i, b := range batch {
		ids[i] = b.Task.ID
	}
	if len(ids) > 1 { // a client may repeat an ID
		slices.Sort(ids)
		ids = slices.Compact(ids)
	}
	began := d.now()
	stored, err := d.getLasting(ctx, ids)
	if err != nil {
		return nil, &StoreError{err}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	byID := make(map[string]*task.Record, len(stored))
	for i := range stored {
		byID[stored[i].ID] = &stored[i]
	}
	for _, id := range ids {
		if r := d.committer.unrecorded[id]; r != nil {
			byID[id] = r
		} else if byID[id] == nil { // another balancer may have deleted it
			d.state.ForgetStoredBefore(id, began)
		}
	}
	return byID, nil
}
