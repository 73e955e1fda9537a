package watch

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"reparto/internal/engine/mail"
	"reparto/internal/wire/loop"
	"reparto/internal/wire/portion"
)

// Pace says how a task is polled. Each has its own polls, so that many waiting tasks delay no client.
type Pace uint8

// The paces of subscriptions.
const (
	Foreground Pace = iota // for clients
	Background             // for tasks that wait
)

// Interval is the shortest pause between two polls.
const Interval = time.Second

// The pause after a poll is idleToBusy times as long as its successful queries took, so that many
// subscriptions use little processor time.
var paces = [...]struct {
	idleToBusy, maxPause time.Duration
	step                 int // subscriptions in one query
}{
	Foreground: {40, 10 * time.Second, 10_000},
	Background: {20, math.MaxInt64, 1000},
}

const (
	storeLimit = 10 * time.Second      // for one call of the store
	batchPause = 25 * time.Millisecond // lets new subscriptions share a query and a message
)

// Busy returns how long a read of some tasks has kept the store busy. Time beyond what they can need
// was a stall, which must not lengthen the pause before the next read.
func Busy(began time.Time, tasks int) time.Duration {
	const mostPerTask = 100 * time.Microsecond
	return min(time.Since(began), time.Duration(tasks)*mostPerTask)
}

// Run asks the holders and polls the store, until ctx ends.
func (w *Watcher) Run(ctx context.Context) {
	var polling sync.WaitGroup
	defer polling.Wait()
	for p := range Pace(len(paces)) {
		polling.Go(func() {
			for pause := Interval; loop.Sleep(ctx, pause); {
				busy := w.poll(ctx, w.selected(func(s *Subscription) bool { return s.pace == p }), paces[p].step)
				pause = min(max(paces[p].idleToBusy*busy, Interval), paces[p].maxPause)
			}
		})
	}
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.ready:
		}
		w.mu.Lock()
		unread, unasked := slices.DeleteFunc(w.unread, func(s *Subscription) bool { return s.index < 0 }), w.unasked
		w.unread, w.unasked = nil, nil
		w.mu.Unlock()
		w.ask(ctx, unasked)
		w.poll(ctx, unread, paces[Foreground].step)
		loop.Sleep(ctx, batchPause)
	}
}

// poll reads the tasks of subscriptions, and asks holders that are new. It returns how long its
// successful queries took.
func (w *Watcher) poll(ctx context.Context, all []*Subscription, step int) (busy time.Duration) {
	for part := range slices.Chunk(all, step) {
		began := time.Now()
		events, err := w.read(ctx, part)
		if err == nil {
			busy += Busy(began, len(part))
		}
		w.mu.Lock()
		for _, s := range part {
			if t, e := s.task, events[s.task.id]; e.Unfinished() {
				t.journal = e.Record.Journal.ID
			} else if e.Kind != Unreadable {
				t.journal, t.asked = 0, ""
			}
		}
		w.mu.Unlock()
		for _, s := range part {
			s.notify(events[s.task.id])
		}
		w.ask(ctx, part)
	}
	return busy
}

// read returns the event for the task of each subscription, also after an error.
func (w *Watcher) read(ctx context.Context, all []*Subscription) (map[string]Event, error) {
	events := make(map[string]Event, len(all))
	var ids []string
	for _, s := range all {
		id := s.task.id
		if _, repeated := events[id]; repeated {
			continue
		}
		if w.here(id) {
			events[id] = Event{Kind: Here}
		} else {
			events[id], ids = Event{Kind: Missing}, append(ids, id)
		}
	}
	if len(ids) == 0 {
		return events, nil
	}
	records, err := portion.Collect(ctx, w.size, ids, w.store.GetMany)
	if err != nil {
		for _, id := range ids {
			events[id] = Event{Kind: Unreadable}
		}
		return events, err
	}
	for i := range records {
		events[records[i].ID] = Event{Found, &records[i]}
	}
	return events, nil
}

// ask asks other balancers to report the end of these tasks, unless they were asked before.
func (w *Watcher) ask(ctx context.Context, all []*Subscription) {
	ids := map[uint32][]string{}
	w.mu.Lock()
	for _, s := range all {
		t := s.task
		if j := w.box.Journal(t.journal); s.index >= 0 && !j.Mine && j.Holder != "" && j.Holder != t.asked {
			t.asked, ids[j.ID] = j.Holder, append(ids[j.ID], t.id)
		}
	}
	w.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, storeLimit)
	defer cancel()
	if err := w.box.Send(ctx, mail.Watch, Letters(w.box.Own().ID, ids)...); err != nil && ctx.Err() == nil {
		w.log.Debug("holders can't be asked for outcomes; the store is queried for them", "error", err)
	}
}
