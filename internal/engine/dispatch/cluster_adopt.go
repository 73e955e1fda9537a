package dispatch

import (
	"context"
	"fmt"
	"iter"
	"runtime"
	"slices"
	"sync"

	"reparto/internal/core/balance"
	"reparto/internal/core/task"
	"reparto/internal/engine/waits"
	"reparto/internal/wire/portion"
)

// SharedIDError means that tasks could not be adopted yet, because submitted tasks here
// have the same IDs. Adopt must be called again.
type SharedIDError struct{ Tasks int }

func (e *SharedIDError) Error() string {
	return fmt.Sprintf("%d tasks have the ids of submitted tasks, and must wait for their end", e.Tasks)
}

// Adopt loads the tasks of a node journal that the store has just given to this balancer, and
// assigns them like its own. Tasks that were running wait for their workers for the claim
// window. All other work goes on meanwhile. Adopt skips tasks that this balancer has, so it
// can also be used for a journal whose tasks the store may have restored.
//
// Like a start, it loads all warm tasks, whatever the limits are; see PinnedBytes.
//
// It returns how many tasks were adopted. After a *StoreError or a *SharedIDError, Adopt must be
// called again; it then adds only the missing ones.
func (d *Dispatcher) Adopt(ctx context.Context, journal uint32) (tasks int, err error) {
	if err := d.adopting.Acquire(ctx, 1); err != nil {
		return 0, &StoreError{err}
	}
	defer d.adopting.Release(1)
	d.mu.Lock()
	began := d.now()
	adoption := d.state.Adopt(began.Add(d.opt.claimWindow()))
	loaded := d.homes.beginLoading(journal)
	d.settle()
	d.mu.Unlock()
	defer func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		adoption.End()
	}()
	if _, err := d.readShelves(ctx); err != nil {
		return 0, err
	}
	if err := (marks{d}).adopt(ctx, journal); err != nil {
		return 0, err
	}
	l := loading{began: began}
	tasks, shared, err := d.addJournal(ctx, adoption, journal, &l)
	if err != nil {
		return tasks, err
	}
	cold, err := d.adoptShelves(ctx)
	if tasks += cold; err != nil {
		return tasks, err
	}
	if shared > 0 {
		return tasks, &SharedIDError{shared}
	}
	if err := d.takeCallbacks(ctx, &l); err != nil {
		return tasks, err
	}
	d.mu.Lock()
	loaded()
	d.alerts.relay.Sweep()
	d.settle()
	d.mu.Unlock()
	return tasks + len(l.unnumbered), nil
}

// addJournal passes the warm tasks of a node journal to an adoption. It returns the sums of Adoption.Add.
func (d *Dispatcher) addJournal(ctx context.Context, a *balance.Adoption, journal uint32, l *loading) (tasks, shared int, _ error) {
	for page, err := range d.pages(ctx, journal) {
		if err != nil {
			return tasks, shared, err
		}
		page = slices.DeleteFunc(page, l.setAside)
		waits.MarkAbandoned(ctx, holder{d}, page)
		added, skipped, err := d.addPage(ctx, a, page, l)
		tasks += added
		shared += skipped
		if err != nil {
			return tasks, shared, err
		}
	}
	return tasks, shared, nil
}

// addPage is addJournal for one page.
func (d *Dispatcher) addPage(ctx context.Context, a *balance.Adoption, page []task.Record, l *loading) (
	tasks, shared int, _ error,
) {
	endLookup, err := marks{d}.lookUpStarts(ctx, pointersTo(page))
	if err != nil {
		return 0, 0, err
	}
	defer endLookup()
	d.MakeRoom(len(page))
	for part := range slices.Chunk(page, adoptStep) {
		d.mu.Lock()
		if d.phase.closed {
			d.mu.Unlock()
			return tasks, shared, ErrClosed
		}
		for i := range part {
			d.prepare(&part[i], l)
		}
		added, skipped := a.Add(d.now(), part)
		d.settle()
		d.mu.Unlock()
		runtime.Gosched() // else this loop takes the lock again before a waiting call runs
		tasks += added
		shared += skipped
		if err := d.awaitCooling(ctx, a, false); err != nil {
			return tasks, shared, err
		}
	}
	return tasks, shared, d.awaitCooling(ctx, a, true)
}

// AdoptionRoom decides whether a balancer has the memory to adopt a node journal.
type AdoptionRoom = balance.AdoptionRoom

// PinnedBytes returns the memory that the tasks of a node journal would keep here, because they can't become
// cold; see AdoptionRoom. The journal may be another balancer's. The error is a *StoreError.
func (d *Dispatcher) PinnedBytes(ctx context.Context, journal uint32) (bytes int, _ error) {
	for page, err := range d.pages(ctx, journal) {
		if err != nil {
			return 0, err
		}
		d.mu.Lock()
		bytes += d.state.PinnedBytes(page)
		d.mu.Unlock()
	}
	return bytes, nil
}

// awaitCooling waits until the adopted tasks that end or become cold have left memory: at the end of a
// page, or if the next step might not fit.
func (d *Dispatcher) awaitCooling(ctx context.Context, a *balance.Adoption, pageEnds bool) error {
	d.mu.Lock()
	if pageEnds {
		a.EndPage()
	}
	if a.Cooling == 0 || !pageEnds && d.state.Warm()+adoptStep <= d.opt.Balance.MaxWarmTasks {
		d.mu.Unlock()
		return nil
	}
	a.Cooling = 0
	g := d.committer.join()
	d.mu.Unlock()
	return g.await(ctx)
}

// MakeRoom allocates memory for n more tasks, while all other work goes on. Adopt is faster
// if the room for all of its tasks was made before.
func (d *Dispatcher) MakeRoom(n int) {
	d.mu.Lock()
	needs := d.state.AllocationFor(n)
	d.mu.Unlock()
	if needs.Tasks == 0 {
		return
	}
	room := balance.NewAllocation(needs)
	d.mu.Lock()
	d.state.UseAllocation(room)
	d.mu.Unlock()
}

// Clients and workers are served during an adoption, so it works in small parts.
const (
	// adoptStep is how many tasks are adopted without releasing d.mu.
	adoptStep = 100
	// adoptPage is how many tasks are read at a time, unless reads time out. A read keeps a second core busy.
	adoptPage = 1000
)

// pages yields the unfinished tasks of a node journal. It reads the next page while the caller
// handles one, and then reuses the memory of that one.
func (d *Dispatcher) pages(ctx context.Context, journal uint32) iter.Seq2[[]task.Record, error] {
	return func(yield func([]task.Record, error) bool) {
		ctx, cancel := context.WithCancel(ctx)
		var reading sync.WaitGroup
		defer reading.Wait()
		defer cancel()
		p := task.Page{Journal: journal}
		page, next, err := d.loadPage(ctx, p)
		for err == nil && next != "" {
			current := page
			p.After = next
			reading.Go(func() { page, next, err = d.loadPage(ctx, p) })
			if !yield(current, nil) {
				return
			}
			reading.Wait()
			p.Reuse = current
		}
		yield(page, err)
	}
}

func (d *Dispatcher) loadPage(ctx context.Context, p task.Page) (page []task.Record, next string, err error) {
	err = d.reader.adopted.Do(ctx, func(ctx context.Context, size int) (_ int, err error) {
		p.Limit = size
		page, next, err = d.opt.Store.Load(ctx, p)
		return portion.Amount(len(page), size, err), err
	})
	if err != nil {
		return nil, "", &StoreError{err}
	}
	return page, next, nil
}

// Holds reports whether this balancer holds an unfinished durable task in memory; see Recall.
func (d *Dispatcher) Holds(id string) bool {
	_, held := d.find(id)
	return held
}

// HoldsStored is Holds, but ignores a new task that the store may yet refuse. Such a task may be the repeat of an
// Enqueue whose original another balancer holds.
func (d *Dispatcher) HoldsStored(id string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	_, held := d.state.Find(id)
	return held && !d.state.MayHide(id)
}

// SawRunning reports whether a session of this balancer has held one of the claimed attempts.
func (d *Dispatcher) SawRunning(claims []Claim) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.ContainsFunc(claims, d.state.SawRunning)
}

// ExpectClaims begins the claim window of these tasks anew, since their worker waits to register.
func (d *Dispatcher) ExpectClaims(claims []Claim) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.state.ExpectClaims(claims, d.now().Add(d.opt.ClaimWindow))
}

// Watch calls w.Done when the tasks have finished. Their numbers are 0. It returns the
// IDs of tasks that this balancer does not hold, for which it does nothing.
func (d *Dispatcher) Watch(w Waiter, ids []string) (absent []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, id := range ids {
		if ref, held := d.state.Find(id); held {
			d.wait(w, ticket(ref, 0))
		} else {
			absent = append(absent, id)
		}
	}
	return absent
}
