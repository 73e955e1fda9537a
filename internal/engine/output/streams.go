// Package output holds the output of durable tasks on its way from workers to the store and to
// readers. It has a lock of its own, which may be taken under the dispatcher's.
//
//	s := output.New(holder, account, output.Options{})
//	go s.Run(ctx)
//	s.Append(from, items)              // for a worker
//	if w := s.Take(changes); w != nil { // for each write of the holder
//		verdicts, err := store.Write(ctx, append(w.Changes(), changes...))
//		w.Written(verdicts)            // unless err is set
//	}
//	r := s.Open(taskID, request)       // for a client
//	defer r.Close()
//	batch, ok, err := r.Next(ctx)
//
// A task's newest items are in memory, and all earlier ones in notes of the task. Readers have a
// position and no queue: they read from memory if they keep up, and otherwise from the store.
package output

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/account"
)

// Holder is the dispatcher, as far as output needs it.
type Holder interface {
	// Notes reads from the store, within a time limit.
	Notes(ctx context.Context, q task.NoteQuery) (map[string][]task.Note, error)
	// Elsewhere reports whether another balancer may hold the task.
	Elsewhere(id string) bool
	// WriteSoon makes the holder call Take. It must not block.
	WriteSoon()
}

// Options configure Streams. The zero value of each field means its default.
type Options struct {
	// MaxTask is how many bytes of its newest output a task keeps. Default 1 MiB; 16 KiB to 64 MiB.
	MaxTask int
	// MaxMemory limits the items in memory, in bytes. Further ones are dropped. Default 128 MiB.
	MaxMemory int
}

// The range of Options.MaxTask. PostgreSQL keeps all output of a finished task in one row.
const (
	leastMaxTask = MaxItem
	mostMaxTask  = 64 << 20
)

// WithDefaults replaces the fields that are zero.
func (o Options) WithDefaults() Options {
	return Options{MaxTask: cmp.Or(o.MaxTask, 1<<20), MaxMemory: cmp.Or(o.MaxMemory, 128<<20)}
}

// Check returns an error if an option is out of its range.
func (o Options) Check() error {
	switch o = o.WithDefaults(); {
	case o.MaxTask < leastMaxTask || o.MaxTask > mostMaxTask:
		return fmt.Errorf("max task output of %d bytes: want %d KiB to %d MiB", o.MaxTask, leastMaxTask>>10, mostMaxTask>>20)
	case o.MaxMemory < 0:
		return fmt.Errorf("memory of %d bytes for output: want more than 0", o.MaxMemory)
	}
	return nil
}

const (
	// Interval is how often new items are written, and how often those of other balancers are read,
	// unless they are hurried.
	Interval = 200 * time.Millisecond
	// maxReads is how many readers read from the store at a time.
	maxReads = 16
)

// Stats are the numbers of Streams.
type Stats struct {
	// Items counts those that workers sent, without duplicates, and Dropped those of them that were
	// not stored because memory or the store was full.
	Items, Dropped int64
	// Bytes is the memory of the items, and Readers how many readers are open.
	Bytes, Readers int
}

// Streams holds the output of all tasks that have a writer or a reader here. Its methods may be
// called concurrently.
type Streams struct {
	holder  Holder
	opt     Options
	pipes   *Pipes
	busy    chan struct{} // wakes tick: there is a writer
	polled  chan struct{} // wakes poll: there is a follower
	unknown chan struct{} // wakes index: unindexed is not empty
	urgent  chan struct{} // wakes writeHurried
	reads   chan struct{} // holds a token for each read of a reader
	writers atomic.Int64  // len(writing), for a look without the lock

	mu        sync.Mutex
	tasks     map[string]*stream
	writing   map[*stream]struct{} // those with a writer
	due       []*stream            // those whose writer is due, the longest first
	unindexed []*stream
	stats     Stats
	lastAged  time.Time // when a poll last freed items

	hurried           map[string]time.Time // the end of Hurry, by task; at most maxHurried
	followedElsewhere []string             // see Followed; never modified
	newlyFollowed     chan struct{}
	lastActive        time.Time // when a poll last found an item or a new follower
}

// stream is the output of one task. Its mode says where its items come from.
type stream struct {
	id string
	// tail has the items after base that are known here. Earlier ones are in the store, or lost.
	//
	// In readFromStore, tail caches what poll has found. In writtenHere, it has each item after w.written, and for a
	// while those before.
	tail []Item
	base Position
	// aged is the position up to which the next tick removes items from tail.
	//
	// In readFromStore, it is the last item that was known at the last tick. In writtenHere, it is the last one that
	// was stored then.
	aged Position
	// wasRemote says that another balancer held the task at the last poll, or that there was none yet. Only poll
	// uses it, without the lock.
	wasRemote bool
	// w is nil unless a worker here has sent output or progress. In writtenHere, it is not nil.
	w       *writer
	readers map[*Reader]struct{}
}

// streamMode says where the new items of a stream come from.
type streamMode int

const (
	// readFromStore is the first mode: no worker of this balancer has sent an item. Progress alone is no item.
	readFromStore streamMode = iota
	// writtenHere lasts from a worker's first item until its attempt has ended, and all its items are stored.
	writtenHere
)

func (st *stream) mode() streamMode {
	if st.w != nil && st.w.started {
		return writtenHere
	}
	return readFromStore
}

// New returns Streams without output. The caller must call Run. Their Pipes count in a, which may be nil.
func New(h Holder, a *account.Account, o Options) *Streams {
	return &Streams{
		pipes:  NewPipes(a),
		holder: h, opt: o.WithDefaults(), tasks: map[string]*stream{}, writing: map[*stream]struct{}{},
		busy: make(chan struct{}, 1), polled: make(chan struct{}, 1), unknown: make(chan struct{}, 1), reads: make(chan struct{}, maxReads),
		urgent: make(chan struct{}, 1), newlyFollowed: make(chan struct{}, 1), hurried: map[string]time.Time{},
	}
}

// Run does the periodic work until ctx ends. It sets no timer while there is no output.
func (s *Streams) Run(ctx context.Context) {
	var loops sync.WaitGroup
	defer loops.Wait()
	loops.Go(func() { repeat(ctx, s.polled, hurriedInterval, func() time.Duration { return s.poll(ctx) }) })
	loops.Go(func() { repeat(ctx, s.unknown, 0, func() time.Duration { return intervalIf(s.index(ctx)) }) })
	loops.Go(func() { repeat(ctx, s.urgent, 0, s.writeHurried) })
	repeat(ctx, s.busy, Interval, func() time.Duration { return intervalIf(s.tick()) })
}

func intervalIf(again bool) time.Duration {
	if again {
		return Interval
	}
	return 0
}

// repeat waits for begin and then for first. It then calls step, which returns the time from its start
// to the next call. If that is 0, repeat starts over.
func repeat(ctx context.Context, begin <-chan struct{}, first time.Duration, step func() time.Duration) {
	for {
		select {
		case <-begin:
		case <-ctx.Done():
			return
		}
		for next, again := time.Now().Add(first), true; again; {
			select {
			case <-time.After(time.Until(next)):
			case <-ctx.Done():
				return
			}
			began := time.Now()
			pause := step()
			next, again = began.Add(pause), pause > 0
		}
	}
}

func wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Stats returns the present numbers.
func (s *Streams) Stats() Stats {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stats
}

// streamOf returns the stream of a task, which it creates if necessary. The caller holds s.mu, as
// for the methods below.
func (s *Streams) streamOf(id string) *stream {
	st := s.tasks[id]
	if st == nil {
		st = &stream{id: id, wasRemote: true}
		s.tasks[id] = st
	}
	return st
}

// dropIfUnused removes a stream without a writer and readers.
func (s *Streams) dropIfUnused(st *stream) {
	if st.w == nil && len(st.readers) == 0 {
		s.release(st, st.last())
		delete(s.tasks, st.id)
	}
}

// release removes the items up to p from memory. Readers look for them in the store.
func (s *Streams) release(st *stream, p Position) {
	n := len(st.tail) - len(after(st.tail, p))
	s.stats.Bytes -= MemoryBytes(st.tail[:n])
	if n > 0 {
		st.tail = append([]Item(nil), st.tail[n:]...) // a Write may still use the old slice
	}
	st.base = later(st.base, p)
}

// restart empties the tail, which continues after p.
func (s *Streams) restart(st *stream, p Position) {
	s.release(st, st.last())
	st.base, st.aged = p, Position{}
}

// last returns the last position that is known here.
func (st *stream) last() Position {
	if n := len(st.tail); n > 0 {
		return st.tail[n-1].Position
	}
	return st.base
}

func (st *stream) wakeReaders() {
	for r := range st.readers {
		wake(r.ready)
	}
}

// after returns those of the ascending items that are after p.
func after(items []Item, p Position) []Item {
	i, found := slices.BinarySearchFunc(items, p, func(it Item, p Position) int { return it.Compare(p) })
	if found {
		i++
	}
	return items[i:]
}
