package dispatch

import (
	"context"
	"fmt"
	"slices"
	"time"

	"reparto/internal/core/balance"
	"reparto/internal/core/task"
	"reparto/internal/engine/waits"
	"reparto/internal/wire/portion"
)

// loadPage is how many tasks are read from the store at a time, and restored without
// releasing d.mu.
const loadPage = 5000

// load restores tasks and settings from the store, and starts the goroutines that write
// to it.
func (d *Dispatcher) load() error {
	if d.opt.Store == nil {
		return nil
	}
	settings, err := d.opt.Store.Settings(d.reader.ctx)
	if err != nil {
		return fmt.Errorf("load: %w", &StoreError{err})
	}
	d.mu.Lock()
	d.applyStoredLimits(settings) // first, so that tasks come straight to their lines
	d.mu.Unlock()
	l := loading{began: d.now()}
	d.graceFrom = l.began
	if _, err := d.readShelves(d.reader.ctx); err != nil {
		return fmt.Errorf("load: %w", err)
	}
	size := portion.NewSize(portion.LeastRows, loadPage, d.opt.ReadLimit)
	for p := (task.Page{}); ; {
		page, next, err := loadAtStart(d.reader.ctx, d.opt.Store, size, p)
		if err != nil {
			return fmt.Errorf("load: %w", &StoreError{err})
		}
		waits.MarkAbandoned(d.reader.ctx, holder{d}, page)
		if err := d.restore(slices.DeleteFunc(page, l.setAside), &l); err != nil {
			return fmt.Errorf("load: %w", err)
		}
		d.coolLoaded()
		if p.After, p.Reuse = next, page; next == "" {
			break
		}
	}
	d.mu.Lock()
	d.state.Restored()
	restoreResumes(&d.state.Resumes, l.began, settings)
	paused := 0
	for _, s := range settings {
		if s.Kind == task.PausedFunction {
			d.state.Pause(l.began, s.Name, true)
			paused++
		}
	}
	if d.shared() {
		d.homes.setStored(task.Homes(settings))
	}
	d.checkFull()
	for _, e := range d.state.Take() { // without workers and waiters, the others have no receiver
		if e.Kind == balance.Await || e.Kind == balance.JoinRun {
			d.applyEffect(&e)
		}
	}
	d.mu.Unlock()
	if err := d.takeCallbacks(d.reader.ctx, &l); err != nil {
		return fmt.Errorf("load: %w", err)
	}
	if err := (marks{d}).load(d.reader.ctx); err != nil {
		return fmt.Errorf("load: %w", err)
	}
	if err := d.startCold(&l); err != nil {
		return err
	}
	if l.tasks > 0 || paused > 0 {
		d.log.Info("durable tasks loaded", "store", d.opt.StoreName, "tasks", l.tasks, "paused", paused, "took", d.now().Sub(l.began))
	}
	if l.late > 0 {
		d.log.Warn("the time of durable tasks passed while no balancer ran; they stay runnable for the expiry grace", "store", d.opt.StoreName, "tasks", l.late, "grace", d.opt.ExpiryGrace)
	}
	if l.reserved > 0 {
		d.log.Warn("stored tasks have function names that begin with _, which are reserved now: no worker can offer them; cancel these tasks and enqueue them under other names",
			"store", d.opt.StoreName, "count", l.reserved)
	}
	d.committer.running.Go(d.runCommitter)
	d.committer.running.Go(func() { d.runRetention(d.reader.ctx) })
	return nil
}

// loadAtStart reads a page without a time limit, since nothing else can be done meanwhile. If a limit of the store ends
// the read, it tries a smaller page: the next start would begin with the same size again.
func loadAtStart(ctx context.Context, s Store, size *portion.Size, p task.Page) (page []task.Record, next string, err error) {
	err = size.Insist(ctx, func(_ context.Context, most int) (_ int, err error) {
		p.Limit = most
		page, next, err = s.Load(ctx, p)
		return portion.Amount(len(page), most, err), err
	})
	return page, next, err
}

// loading is the state of one load.
type loading struct {
	began time.Time
	last  *task.Durable // of the previous task; most tasks have equal values and share them
	// How many tasks were restored, how many of them have reserved function names, and
	// how many were past their deadline.
	tasks, reserved, late int
	unnumbered            []string // IDs of callbacks; see setAside
}

// restore adds a page of stored tasks to the state.
func (d *Dispatcher) restore(page []task.Record, l *loading) error {
	endLookup, err := marks{d}.lookUpStarts(d.reader.ctx, pointersTo(page))
	if err != nil {
		return err
	}
	defer endLookup()
	d.mu.Lock()
	defer d.mu.Unlock()
	claimUntil := l.began.Add(d.opt.claimWindow())
	for i := range page {
		d.prepare(&page[i], l)
		d.state.Pager.Offer(d.state.Restore(l.began, &page[i], claimUntil))
		l.tasks++
	}
	return nil
}

// prepare prepares a stored task for the state.
func (d *Dispatcher) prepare(r *task.Record, l *loading) {
	if r.Damage != nil || r.Durable == nil {
		d.prepareDamaged(r)
	}
	if l.last != nil && *l.last == *r.Durable {
		r.Durable = l.last
	}
	l.last = r.Durable
	if task.ReservedFunction(r.Task.Function) {
		l.reserved++
	}
	if d.expiryGrace(r) {
		l.late++
	}
}
