package cluster

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/wire/loop"
)

// waits holds the calls that wait for tasks of other balancers. The holders report the
// outcomes. In addition, one query at a time asks the store for all tasks, in case that a
// report is lost with its sender.
type waits struct {
	ready chan struct{} // wakes runWaits: added is not empty
	reads chan struct{} // holds a value for each call that reads an awaited task

	mu    sync.Mutex // guards what follows
	tasks map[string]*wait
	added []string // the tasks since the last query
}

type wait struct {
	again   chan struct{} // closed when the callers must look at the task again
	callers int
	last    *task.Record // as last read from the store; nil if it was not
	asked   string       // the holder that was asked to report the outcome
}

// unasked as wait.asked means that no holder is asked.
const unasked = "-"

// wait waits until the task may have finished. If ctx ends first, it returns false. last
// is the unfinished task as the store last had it, or nil if that is not known. If ask is
// false, the holder is not asked to report the outcome. known is the unfinished task, or
// nil if it was not read.
func (w *waits) wait(ctx context.Context, id string, known *task.Record, ask bool) (last *task.Record, again bool) {
	w.mu.Lock()
	t := w.tasks[id]
	if t == nil {
		t = &wait{again: make(chan struct{}), last: known}
		if !ask {
			t.asked = unasked
		}
		w.tasks[id] = t
		w.added = append(w.added, id)
		loop.Wake(w.ready)
	}
	t.callers++
	w.mu.Unlock()
	select {
	case <-t.again:
		again = true
	case <-ctx.Done():
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if t.callers--; t.callers == 0 && w.tasks[id] == t {
		delete(w.tasks, id)
	}
	return t.last, again
}

// finish makes the callers look at a task again. The caller holds w.mu.
func (w *waits) finish(id string, t *wait) {
	close(t.again)
	delete(w.tasks, id)
}

// reported handles the report of a holder that these tasks have finished.
func (w *waits) reported(ids []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, id := range ids {
		if t := w.tasks[id]; t != nil {
			w.finish(id, t)
		}
	}
}

// recheck makes the callers look again at all tasks of a journal.
func (w *waits) recheck(journal uint32) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for id, t := range w.tasks {
		if t.last != nil && t.last.Journal.ID == journal {
			w.finish(id, t)
		}
	}
}

// takeAll returns all awaited tasks.
func (w *waits) takeAll() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.added = nil
	return slices.Collect(maps.Keys(w.tasks))
}

// takeAdded returns the tasks that were added since the last query, and those of them that
// must be looked up in the store.
func (w *waits) takeAdded() (added, unread []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	added, w.added = w.added, nil
	for _, id := range added {
		if t := w.tasks[id]; t != nil && t.last == nil {
			unread = append(unread, id)
		}
	}
	return added, unread
}

// update applies what the store has of the tasks with the given IDs.
func (w *waits) update(ids []string, records []task.Record) {
	unfinished := make(map[string]*task.Record, len(records))
	for i := range records {
		if r := &records[i]; !r.State.Terminal() {
			unfinished[r.ID] = r
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, id := range ids {
		switch t, r := w.tasks[id], unfinished[id]; {
		case t == nil:
		case r == nil:
			w.finish(id, t)
		default:
			t.last = r
		}
	}
}

// The time between two queries for all tasks is idleToBusy times as long as the last one
// took, so that many waits use little processor time, and within minPoll and maxPoll.
// addedPause follows each step for added tasks.
const (
	idleToBusy = 40
	minPoll    = time.Second
	maxPoll    = 10 * time.Second
	addedPause = 25 * time.Millisecond
)

// runWaits asks holders for outcomes, and queries the store, until ctx ends.
func (c *Cluster) runWaits(ctx context.Context) error {
	timer := time.NewTimer(minPoll)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-c.waits.ready:
			added, unread := c.waits.takeAdded()
			c.query(ctx, unread)
			c.askHolders(ctx, added, c.waits.ask)
			loop.Sleep(ctx, addedPause)
		case <-timer.C:
			ids := c.waits.takeAll()
			began := time.Now()
			c.query(ctx, ids)
			c.askHolders(ctx, ids, c.waits.ask)
			timer.Reset(min(max(idleToBusy*time.Since(began), minPoll), maxPoll))
		}
	}
}

// query looks for outcomes of awaited tasks in the store. After an error, the next query
// for all tasks includes these.
func (c *Cluster) query(ctx context.Context, ids []string) {
	if len(ids) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, maxPoll)
	defer cancel()
	if records, err := c.store.GetMany(ctx, ids); err == nil {
		c.waits.update(ids, records)
	}
}

// askHolders asks the balancers that hold these tasks to report the outcomes, unless they
// were asked before. unasked is waits.ask or follows.ask.
func (c *Cluster) askHolders(ctx context.Context, ids []string, unasked func([]string, map[uint32]string) map[uint32][]string) {
	c.mu.Lock()
	from, holders := c.own, map[uint32]string{}
	for _, j := range c.journals {
		holders[j.ID] = j.Holder
	}
	c.mu.Unlock()
	var messages []task.Message
	for journal, ask := range unasked(ids, holders) {
		for part := range slices.Chunk(ask, maxIDs) {
			if m, err := newMessage(journal, watch, message{From: from, IDs: part}); err == nil {
				messages = append(messages, m)
			}
		}
	}
	if len(messages) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, maxPoll)
	defer cancel()
	if err := c.store.Send(ctx, messages); err != nil && ctx.Err() == nil {
		c.log.Debug("holders can't be asked for outcomes; the store is queried for them", "error", err)
	}
}

// ask returns which of these tasks each journal's holder must be asked for, and records
// that it was. holders has the holder of each journal.
func (w *waits) ask(ids []string, holders map[uint32]string) map[uint32][]string {
	w.mu.Lock()
	defer w.mu.Unlock()
	asked := map[uint32][]string{}
	for _, id := range ids {
		t := w.tasks[id]
		if t == nil || t.last == nil || t.asked == unasked {
			continue
		}
		journal := t.last.Journal.ID
		if holder := holders[journal]; holder != "" && t.asked != holder {
			t.asked = holder
			asked[journal] = append(asked[journal], id)
		}
	}
	return asked
}

// maxIDs is how many tasks a message names.
const maxIDs = 1000
