package dispatch

import (
	"context"
	"errors"
	"slices"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/wire/loop"
	"reparto/internal/wire/portion"
)

// marks reads the marks that the state writes, and deletes old ones; see task.OrphanMark.
type marks struct{ d *Dispatcher }

const (
	markPage = 1000
	// strayAge is the age from which any balancer takes an orphan. An older release leaves them behind.
	strayAge = 24 * time.Hour
	// markPause is the time between two sweeps, and the least age of a mark that one deletes.
	markPause = time.Hour
)

// each calls use with each page of the marks of a kind.
func (m marks) each(ctx context.Context, kind task.SettingKind, use func([]task.Setting) error) error {
	for r := (task.SettingRange{Kind: kind}); ; {
		r.Limit = min(m.d.reader.marks.Get(), markPage)
		page, err := m.read(ctx, r)
		if err == nil {
			err = use(page)
		}
		if err != nil || len(page) < r.Limit {
			return err
		}
		r.From = page[len(page)-1].Name + "\x00"
	}
}

// read returns a page of marks. The error is a *StoreError.
func (m marks) read(ctx context.Context, r task.SettingRange) (page []task.Setting, _ error) {
	err := m.d.reader.marks.Do(ctx, func(ctx context.Context, _ int) (_ int, err error) {
		page, err = m.d.opt.Store.ReadSettings(ctx, r)
		return portion.Amount(len(page), r.Limit, err), err
	})
	if err != nil {
		return nil, &StoreError{err}
	}
	return page, nil
}

// readStarts returns those of the named marks of starts that exist. The error is a *StoreError.
func (m marks) readStarts(ctx context.Context, names ...string) ([]task.Setting, error) {
	found, err := portion.Collect(ctx, m.d.reader.marks, names, func(ctx context.Context, names []string) ([]task.Setting, error) {
		return m.d.opt.Store.ReadSettings(ctx, task.SettingRange{Kind: task.StartMark, Names: names})
	})
	if err != nil {
		return nil, &StoreError{err}
	}
	return found, nil
}

func (m marks) orphans(ctx context.Context) (all []task.Orphan, _ error) {
	err := m.each(ctx, task.OrphanMark, func(page []task.Setting) error {
		all = append(all, task.Orphans(page)...)
		return nil
	})
	return all, err
}

// restore passes the orphans that mine accepts to the state, and returns the others. The caller holds
// Dispatcher.mu and must settle.
func (m marks) restore(all []task.Orphan, mine func(*task.Orphan) bool) (others []task.Orphan) {
	now := m.d.now()
	for i := range all {
		if o := &all[i]; mine(o) {
			m.d.state.Orphans.Restore(now, o, now.Add(m.d.opt.claimWindow()))
		} else {
			others = append(others, *o)
		}
	}
	return others
}

// load restores orphans at the start. The node journals of a shared store are not known yet, so it takes
// those that a loaded task could overtake, and leaves the others to hold.
func (m marks) load(ctx context.Context) error {
	all, err := m.orphans(ctx)
	d := m.d
	d.mu.Lock()
	defer d.mu.Unlock()
	d.state.Marks.Enable(0)
	d.homes.orphans = m.restore(all, func(o *task.Orphan) bool {
		tasks, _ := d.state.Presence(o.Function)
		return !d.shared() || tasks > 0 && !o.Running || o.Ended < task.ListTime(d.opt.WallClock().Add(-strayAge))
	})
	return err
}

// hold completes load. The caller holds Dispatcher.mu and must settle.
func (m marks) hold(journals []task.Journal) {
	if len(journals) > 0 {
		m.d.state.Marks.Enable(journals[0].ID)
	}
	m.restore(m.d.homes.orphans, func(o *task.Orphan) bool {
		return slices.ContainsFunc(journals, func(j task.Journal) bool { return j.ID == o.Journal })
	})
	m.d.homes.orphans = nil
}

// adopt restores the orphans of a node journal. Call it before its tasks are added.
func (m marks) adopt(ctx context.Context, journal uint32) error {
	all, err := m.orphans(ctx)
	m.d.mu.Lock()
	defer m.d.mu.Unlock()
	m.restore(all, func(o *task.Orphan) bool { return o.Journal == journal })
	m.d.settle()
	return err
}

// lookUpStarts reads the marks that may overtake a page of stored tasks; see balance.State.LookUpStarts.
// Unless there is an error, the caller must call end, without Dispatcher.mu, once it has added the page.
func (m marks) lookUpStarts(ctx context.Context, page []*task.Record) (end func(), _ error) {
	m.d.mu.Lock()
	lookup := m.d.state.KeepLatest.LookUpStarts(page)
	m.d.mu.Unlock()
	end = func() {
		m.d.mu.Lock()
		defer m.d.mu.Unlock()
		lookup.End()
	}
	if len(lookup.Names) == 0 {
		return end, nil
	}
	found, err := m.readStarts(ctx, lookup.Names...)
	if err != nil {
		end()
		return nil, err
	}
	m.d.mu.Lock()
	defer m.d.mu.Unlock()
	lookup.Found(found)
	return end, nil
}

// pointersTo returns a pointer to each record of a page.
func pointersTo(page []task.Record) []*task.Record {
	all := make([]*task.Record, len(page))
	for i := range page {
		all[i] = &page[i]
	}
	return all
}

// start returns the newest task of a key that has started under keep-latest, also one that was
// submitted or is deleted; zero if there is none. The error is a *StoreError.
func (m marks) start(ctx context.Context, name string) (task.Start, error) {
	mark := m.unwritten(name)
	if mark == nil {
		page, err := m.readStarts(ctx, name)
		if err != nil || len(page) == 0 {
			return task.Start{}, err
		}
		mark = &page[0]
	}
	start, _ := task.ParseStart(mark)
	return start, nil
}

// unwritten returns a mark that is on its way to the store, or nil.
func (m marks) unwritten(name string) *task.Setting {
	m.d.mu.Lock()
	defer m.d.mu.Unlock()
	if mark := m.d.state.Marks.Pending(name); mark != nil {
		return mark
	}
	for _, c := range slices.Backward(m.d.committer.extra) {
		if c.Setting != nil && c.Setting.Name == name {
			return c.Setting
		}
	}
	return nil
}

// run sweeps until ctx ends.
func (m marks) run(ctx context.Context) {
	for loop.Sleep(ctx, markPause) {
		if err := m.sweep(ctx); err != nil && ctx.Err() == nil {
			m.d.log.Warn("the store has not deleted old records of which task started last under keep-latest; the balancer tries again", "error", err)
		}
	}
}

// sweep deletes the marks of starts that can outdate no task any more.
func (m marks) sweep(ctx context.Context) error {
	var function string
	var horizon time.Time
	return m.each(ctx, task.StartMark, func(page []task.Setting) (err error) {
		var old []task.Change
		for i := range page {
			start, of := task.ParseStart(&page[i])
			if of != function {
				if horizon, err = m.horizon(ctx, of); err != nil {
					return err
				}
				function = of
			}
			if start.Since < task.ListTime(horizon) {
				old = append(old, task.Change{Swap: &task.Swap{Kind: task.StartMark, Name: page[i].Name, From: page[i].Body}})
			}
		}
		return m.write(ctx, old)
	})
}

func (m marks) write(ctx context.Context, changes []task.Change) error {
	m.d.mu.Lock()
	if err := m.d.storeProblem(); err != nil || len(changes) == 0 {
		m.d.mu.Unlock()
		return err
	}
	for _, c := range changes {
		m.d.committer.add(c)
	}
	g := m.d.committer.join()
	m.d.mu.Unlock()
	return g.await(ctx)
}

// horizon returns a time before which a function has only tasks that have succeeded. Each task that
// it finds doubles the distance, so it reads few.
func (m marks) horizon(ctx context.Context, function string) (time.Time, error) {
	now := m.d.opt.WallClock()
	q := task.Query{Function: function, Among: task.UnfinishedStates | task.RetryableStates, EnqueuedBefore: now.Add(-markPause), Order: task.ByEnqueued, Limit: 1}
	for {
		page, next, err := m.d.ListTasks(ctx, q)
		switch {
		case errors.Is(err, task.ErrUnindexed) && q.Order != task.ByID:
			q.Order, next = task.ByID, ""
		case len(page) > 0:
			q.EnqueuedBefore, next = page[0].Enqueued.Add(-now.Sub(page[0].Enqueued)), ""
		case err != nil || next == "":
			return q.EnqueuedBefore, err
		}
		q.Before = next
	}
}
