package feed

import (
	"sync"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/wire/loop"
)

// Question asks for the changes since the last Batch.
type Question struct {
	Feed string
	// Period changes when the asker has had no followers for a while, and wants no earlier changes.
	Period uint64
}

// Batch has changes of one balancer's tasks, each task once, in its latest state.
type Batch struct {
	Feed string
	// Number rises by 1 unless changes are missing before this Batch. The first one is 1.
	Number  uint64
	Changes []Change `json:",omitempty"`
	// Position is a time before which all changes are in this Batch or in earlier ones.
	Position time.Time
}

// Change is a task without its payload and metadata.
type Change struct {
	*task.Record
	// Large says that the result was left out, and must be read from the store.
	Large bool `json:",omitempty"`
}

const (
	// maxResult is the largest result in a Batch, and maxBatch the approximate size of the largest
	// Batch, in bytes.
	maxResult = 4 << 10
	maxBatch  = 8 << 20
	// keepExport is how long changes are collected for a balancer that has stopped asking.
	keepExport = 10 * time.Second
)

// exports holds what this balancer collects for others.
type exports struct {
	mu     sync.Mutex
	byFeed map[string]*export
}

// export collects the changes for one other balancer.
type export struct {
	stop   func()
	asked  time.Time // guarded by exports.mu, as is period
	period uint64

	mu      sync.Mutex // guards what follows
	number  uint64
	changes []Change
	places  map[string]int // in changes, by ID
	bytes   int
}

// Changed implements dispatch.Follower.
func (e *export) Changed(r *task.Record, _ time.Time) {
	c := Change{Record: r}
	if len(r.Outcome.Result) > maxResult {
		without := *r
		without.Outcome.Result = nil
		c = Change{Record: &without, Large: true}
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if i, found := e.places[r.ID]; found {
		e.bytes -= e.changes[i].size()
		e.changes[i] = c
	} else {
		e.places[r.ID] = len(e.changes)
		e.changes = append(e.changes, c)
	}
	if e.bytes += c.size(); e.bytes > maxBatch {
		e.take() // the asker sees that a number is missing
	}
}

func (c Change) size() int { return 1024 + 256*len(c.Attempts) + c.Outcome.Bytes() }

// take ends a batch. The caller holds e.mu.
func (e *export) take() (number uint64, changes []Change) {
	changes = e.changes
	e.number++
	e.changes, e.places, e.bytes = nil, map[string]int{}, 0
	return e.number, changes
}

// Answer returns the changes of this balancer's tasks since the asker's last question.
func (f *Feed) Answer(q Question) Batch {
	s := &f.exports
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.byFeed[q.Feed]
	if e == nil {
		if s.byFeed == nil {
			s.byFeed = map[string]*export{}
		}
		e = &export{period: q.Period, places: map[string]int{}}
		e.stop, s.byFeed[q.Feed] = f.local.Follow(e, dispatch.Followed{}), e
		loop.Wake(f.ready)
	}
	e.asked = time.Now()
	b := Batch{Feed: f.id, Position: f.local.Position()} // read first: e then has all changes before it
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.period != q.Period {
		e.period = q.Period
		e.take()
	}
	b.Number, b.Changes = e.take()
	return b
}

// expire ends the exports that were not asked for since a time, and reports whether any remain.
func (s *exports) expire(since time.Time) (remain bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, e := range s.byFeed {
		if !e.asked.After(since) {
			e.stop()
			delete(s.byFeed, id)
		}
	}
	return len(s.byFeed) > 0
}
