package feed

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

const (
	// interval is the pause between two questions.
	interval = 250 * time.Millisecond
	// answerLimit is how long one balancer that hangs may delay the changes of the others.
	answerLimit = 2 * time.Second
	// clockSkew is how far the clocks of balancers may differ.
	clockSkew = 2 * time.Second
	// The pause after a search of the store is idleToBusy times as long as that took, and at
	// least searchPause.
	searchPause = time.Second
	idleToBusy  = 4
)

// puller is what a Feed knows of its sources.
type puller struct {
	numbers map[string]uint64 // of the last Batch of each
	members string
	// behind says that outcomes since the period's position may be missing.
	behind     bool
	nextSearch time.Time
	readable   time.Time // since when no search has failed
}

// Run asks for changes while there are followers, until ctx ends.
func (f *Feed) Run(ctx context.Context) error {
	defer func() { f.exports.expire(time.Now()) }()
	for {
		f.mu.Lock()
		p := f.period
		f.mu.Unlock()
		if p != nil {
			f.pull(ctx, p)
		}
		ready, again := f.ready, (<-chan time.Time)(nil)
		if exporting := f.exports.expire(time.Now().Add(-keepExport)); exporting || p != nil {
			ready, again = nil, time.After(interval)
		}
		select {
		case <-ready:
		case <-again:
		case <-ctx.Done():
			return nil
		}
	}
}

// pull passes on what has changed at the others, and advances the position as far as is certain.
func (f *Feed) pull(ctx context.Context, p *period) {
	began := time.Now()
	members, reached := f.sources.Members() // one that has come since may have outcomes already
	first := p.numbers == nil
	if first {
		p.members, p.readable = members, p.began.Add(-f.lease)
	}
	limited, cancel := context.WithTimeout(ctx, answerLimit)
	batches, complete := f.sources.Ask(limited, Question{Feed: f.id, Period: p.number})
	cancel()
	if first {
		close(p.asked)
		p.behind = time.Since(p.began) >= answerLimit // Follow has not waited for this
	}
	p.behind = p.behind || !complete || members != p.members
	numbers := make(map[string]uint64, len(batches))
	for _, b := range batches {
		last := p.numbers[b.Feed]
		p.behind = p.behind || !first && (last == 0 || b.Number != last+1)
		numbers[b.Feed], reached = b.Number, earlier(reached, b.Position)
		for _, c := range b.Changes {
			if f.deliver(ctx, p, c, time.Now()) != nil {
				p.behind = true
			}
		}
	}
	p.numbers, p.members = numbers, members
	if p.behind && !f.catchUp(ctx, p) {
		return
	}
	if !complete {
		// A balancer that reports no position has stored its outcomes of a lease ago, if the store
		// has worked since.
		if reached = earlier(reached, began.Add(-f.lease)); reached.Before(p.readable) {
			return
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if reached.After(p.position) {
		p.position = reached
		maps.DeleteFunc(p.passed, func(_ string, finished time.Time) bool { return finished.Before(reached.Add(-clockSkew)) })
	}
}

// deliver passes a change on, with its result, unless the followers have it.
func (f *Feed) deliver(ctx context.Context, p *period, c Change, changed time.Time) error {
	r := c.Record
	if r == nil || !f.wants(p, r) {
		return nil
	}
	if c.Large {
		whole, err := f.local.Task(ctx, r.ID)
		if errors.Is(err, dispatch.ErrTaskNotFound) {
			return nil
		}
		if err != nil {
			return err
		}
		r = whole
		r.Payload, r.Metadata = nil, nil
	}
	f.pass(p, r, changed)
	return nil
}

// catchUp searches the store for the outcomes since the position, if it is time for that. It
// reports whether all of them have been passed on.
func (f *Feed) catchUp(ctx context.Context, p *period) bool {
	began := time.Now()
	if began.Before(p.nextSearch) {
		return false
	}
	from := p.position.Add(-clockSkew) // only this goroutine changes it
	if from.Before(p.began) {
		from = p.began
	}
	err := f.search(ctx, p, from)
	p.nextSearch = time.Now().Add(max(searchPause, idleToBusy*time.Since(began)))
	if p.behind = err != nil; p.behind {
		p.readable = p.nextSearch
	}
	return err == nil
}

func (f *Feed) search(ctx context.Context, p *period, from time.Time) error {
	q := task.Query{Order: task.ByFinished, Among: task.FinishedStates, Limit: 200}
	for {
		page, next, err := f.local.ListTasks(ctx, q)
		if errors.Is(err, task.ErrUnindexed) && q.Order == task.ByFinished {
			q = task.Query{Limit: 1000} // all tasks must be read
			continue
		}
		if err != nil {
			return err
		}
		for _, r := range slices.Backward(page) {
			if r.State.Terminal() && !r.Finished.Before(from) {
				if err := f.deliver(ctx, p, Change{Record: &r, Large: true}, r.Finished); err != nil { // a listing has no results
					return err
				}
			}
		}
		if n := len(page); next == "" || q.Order == task.ByFinished && n > 0 && page[n-1].Finished.Before(from) {
			return nil
		}
		q.Before = next
	}
}
