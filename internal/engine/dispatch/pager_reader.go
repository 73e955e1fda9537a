package dispatch

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/problem"
	"reparto/internal/wire/loop"
	"reparto/internal/wire/portion"
)

// maxRecalls is after how many IDs a read takes no further request.
const maxRecalls = 2000

// coldHolder has the tasks in memory. Each query that it returns is followed by one call of loaded or
// notLoaded.
type coldHolder interface {
	// query returns what must be read, with the cold tasks among ids; nil if that is nothing. It
	// returns an error if these tasks can't be read now. size is about the most tasks of each kind of range.
	query(ids []string, size int) (*task.ColdQuery, error)
	// lookUpStarts reads the marks that loaded needs for the pages. Call end after loaded.
	lookUpStarts(ctx context.Context, pages *task.ColdPages) (end func(), _ error)
	// loaded adds the tasks. It returns those of the IDs that are neither in memory nor cold, and
	// the write that makes room for the next read, or nil.
	loaded(pages *task.ColdPages) (absent map[string]bool, room *group)
	notLoaded()
}

// coldReader reads cold tasks for its holder, and for the calls that name one. It has one read under
// way; all that is asked for meanwhile shares the next.
type coldReader struct {
	store    ColdStore
	holder   coldHolder
	size     *portion.Size // of one read, in tasks
	log      *slog.Logger
	problems *problem.Board
	stop     <-chan struct{} // ends run and all calls of recall
	wanted   chan struct{}   // wakes run

	mu      sync.Mutex // guards recalls
	recalls []*recall
}

// recall is a call that needs tasks in memory.
type recall struct {
	ids    []string
	done   chan struct{} // closed after the fields below are set
	absent map[string]bool
	err    error
}

func newColdReader(o *Options, h coldHolder, problems *problem.Board, stop <-chan struct{}) *coldReader {
	return &coldReader{
		store: o.Cold, holder: h, log: o.Log.With("store", o.StoreName),
		size:     portion.NewSize(portion.LeastRows, maxLookup, o.ReadLimit),
		problems: problems, stop: stop, wanted: make(chan struct{}, 1),
	}
}

// wake makes the reader ask its holder for a query. It does not block.
func (c *coldReader) wake() { loop.Wake(c.wanted) }

// recall waits for a read of those of the tasks that are cold; for absent, see coldHolder.loaded. The
// error is a *StoreError or that of ctx.
func (c *coldReader) recall(ctx context.Context, ids ...string) (absent map[string]bool, err error) {
	r := &recall{ids: ids, done: make(chan struct{})}
	c.mu.Lock()
	c.recalls = append(c.recalls, r)
	c.mu.Unlock()
	c.wake()
	select {
	case <-r.done:
		return r.absent, r.err
	case <-c.stop:
		return nil, &StoreError{ErrClosed}
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// run reads until stop is closed. ctx ends the read that is under way.
func (c *coldReader) run(ctx context.Context) {
	for pause := firstRetry; ; {
		select {
		case <-c.stop:
			return
		case <-c.wanted:
		}
		err := c.read(ctx)
		if err == nil || ctx.Err() != nil {
			pause = firstRetry
			continue
		}
		if pause == firstRetry {
			c.log.Error("waiting tasks can't be read from the store; their functions wait until they can", "error", err)
		}
		select {
		case <-c.stop:
			return
		case <-time.After(pause):
			pause = min(2*pause, lastRetry)
			c.wake()
		}
	}
}

// read does one read, and waits until there is room for the next. It returns the store's error.
func (c *coldReader) read(ctx context.Context) error {
	size := c.size.Get()
	recalls, ids := c.takeRecalls(min(size, maxRecalls))
	q, refusal := c.holder.query(ids, size)
	if q == nil {
		c.problems.Set(problem.Backlog)
		answerRecalls(recalls, nil, refusal)
		return nil
	}
	var pages *task.ColdPages
	err := c.size.Do(ctx, func(ctx context.Context, _ int) (_ int, err error) {
		pages, err = c.store.ReadCold(ctx, q)
		return q.Tasks(), err
	})
	var endLookup func()
	if err == nil {
		endLookup, err = c.holder.lookUpStarts(ctx, pages)
	}
	if err != nil {
		c.holder.notLoaded()
		c.problems.Set(problem.Backlog, problem.Fact{Details: problem.Details("error", err)})
		answerRecalls(recalls, nil, &StoreError{err})
		return err
	}
	c.problems.Set(problem.Backlog)
	absent, room := c.holder.loaded(pages)
	endLookup()
	if answerRecalls(recalls, absent, nil); room != nil {
		_ = room.await(ctx) // after a failed write nothing is read anyway
	}
	return nil
}

// takeRecalls returns the requests for the next read, and their IDs without repetitions. It takes no
// further request once it has so many IDs.
func (c *coldReader) takeRecalls(enough int) (taken []*recall, ids []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.recalls) > 0 && len(ids) < enough {
		r := c.recalls[0]
		c.recalls[0], c.recalls = nil, c.recalls[1:]
		taken, ids = append(taken, r), append(ids, r.ids...)
	}
	if len(c.recalls) > 0 {
		c.wake()
	}
	slices.Sort(ids)
	return taken, slices.Compact(ids)
}

func answerRecalls(all []*recall, absent map[string]bool, err error) {
	for _, r := range all {
		r.absent, r.err = absent, err
		close(r.done)
	}
}
