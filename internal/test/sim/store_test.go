package sim

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/store/memory"
)

var errStore = errors.New("simulated failure of the store")

// storeFaults are the faults between one balancer and the shared store. Each counter is the number
// of faults of its kind that are in force.
type storeFaults struct {
	cut, slow, failWrites, loseAnswers, failMail, failReads atomic.Int32
	// These fail all calls of one kind.
	failNotes, failLooks, failReceive, failBeats atomic.Bool
	// perNoteByte is how long a write takes for each byte of its notes, in nanoseconds.
	perNoteByte atomic.Int64
	// perChange is how long a write takes for each change, in nanoseconds. With storesLate, one that times out meanwhile
	// is stored all the same.
	perChange  atomic.Int64
	storesLate atomic.Bool
	// lag is how long each request and each answer takes while the store is not slow, in nanoseconds.
	lag atomic.Int64
	// aroundMerge, if it is set, gets each write that merges node journals, and must call it.
	aroundMerge atomic.Pointer[func(write func())]

	mu   sync.Mutex // guards dice
	dice dice
}

// strikes reports for half of the calls that a fault is in force.
func (f *storeFaults) strikes(kind *atomic.Int32) bool {
	if kind.Load() == 0 {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.dice.chance(50)
}

func (f *storeFaults) delay() time.Duration {
	if f.slow.Load() == 0 {
		return time.Duration(f.lag.Load())
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.dice.between(0, 3*time.Second)
}

// sharedStore is one life's connection to the shared store.
type sharedStore struct {
	*memory.Store
	life    *life
	faults  *storeFaults
	latency time.Duration
	closed  atomic.Bool
	lanes   *laneWriter // nil: each write is stored as a whole
}

// travel takes a request to the store, or its answer back.
func (s *sharedStore) travel(ctx context.Context) error {
	if d := s.latency/2 + s.faults.delay(); d > 0 && !sleep(ctx, d) || !s.life.frozen.Pass(ctx.Done()) {
		return context.Cause(ctx)
	}
	if s.closed.Load() || s.faults.cut.Load() > 0 {
		return errStore
	}
	return nil
}

// call runs f at the store. After an error, f may have had its effect.
func call[T any](ctx context.Context, s *sharedStore, f func() (T, error)) (none T, err error) {
	if err := s.travel(ctx); err != nil {
		return none, err
	}
	v, err := f()
	if lost := s.travel(ctx); lost != nil {
		return none, lost
	}
	return v, err
}

// page is call for the methods that return a page of records.
func (s *sharedStore) page(ctx context.Context, f func() ([]task.Record, string, error)) (page []task.Record, next string, err error) {
	page, err = call(ctx, s, func() (page []task.Record, err error) {
		page, next, err = f()
		return page, err
	})
	return page, next, err
}

// mail is call for the methods that change the mail. Their failures lose and repeat messages.
func (s *sharedStore) mail(ctx context.Context, f func() error) error {
	if s.faults.strikes(&s.faults.failMail) {
		return errStore
	}
	_, err := call(ctx, s, func() (struct{}, error) { return struct{}{}, f() })
	if s.faults.strikes(&s.faults.failMail) {
		return errStore
	}
	return err
}

func (s *sharedStore) Write(ctx context.Context, changes []task.Change) ([]task.Verdict, error) {
	if s.lanes != nil {
		return s.lanes.write(ctx, s, changes)
	}
	return s.writeWhole(ctx, changes)
}

func (s *sharedStore) writeWhole(ctx context.Context, changes []task.Change) ([]task.Verdict, error) {
	if s.faults.strikes(&s.faults.failWrites) {
		return nil, errStore
	}
	if each := s.faults.perNoteByte.Load(); each > 0 {
		for i := range changes {
			sleep(ctx, time.Duration(each*int64(task.NoteBytes(changes[i].Notes))))
		}
	}
	if each := s.faults.perChange.Load(); each > 0 && !sleep(ctx, time.Duration(each*int64(len(changes)))) {
		if s.faults.storesLate.Load() {
			_, _ = s.Store.Write(context.WithoutCancel(ctx), changes) // the answer is lost
		}
		return nil, context.Cause(ctx)
	}
	verdicts, err := call(ctx, s, func() ([]task.Verdict, error) { return s.Store.Write(ctx, changes) })
	if s.faults.strikes(&s.faults.loseAnswers) {
		return nil, errStore
	}
	return verdicts, err
}

func (s *sharedStore) Send(ctx context.Context, messages []task.Message) error {
	return s.mail(ctx, func() error { return s.Store.Send(ctx, messages) })
}

func (s *sharedStore) Done(ctx context.Context, ids []uint64) error {
	return s.mail(ctx, func() error { return s.Store.Done(ctx, ids) })
}

// Receive does not lose what the store has announced once, since PostgreSQL repeats that after each
// break.
func (s *sharedStore) Receive(ctx context.Context) (task.Inbox, error) {
	if s.faults.failReceive.Load() {
		return task.Inbox{}, errStore
	}
	if err := s.travel(ctx); err != nil {
		return task.Inbox{}, err
	}
	in, err := s.Store.Receive(ctx)
	for err == nil && s.travel(ctx) != nil {
		if s.closed.Load() || !sleep(ctx, time.Second) {
			return task.Inbox{}, errStore
		}
	}
	return in, err
}

func (s *sharedStore) Beat(ctx context.Context) ([]task.JournalInfo, error) {
	if s.faults.failBeats.Load() {
		return nil, errStore
	}
	return call(ctx, s, func() ([]task.JournalInfo, error) { return s.Store.Beat(ctx) })
}

func (s *sharedStore) Adopt(ctx context.Context, seen task.JournalInfo) (bool, error) {
	return call(ctx, s, func() (bool, error) { return s.Store.Adopt(ctx, seen) })
}

func (s *sharedStore) MoveHomes(ctx context.Context, functions []string) (map[string]uint32, error) {
	journals, err := call(ctx, s, func() (map[string]uint32, error) { return s.Store.MoveHomes(ctx, functions) })
	if s.faults.strikes(&s.faults.loseAnswers) {
		return nil, errStore
	}
	return journals, err
}

func (s *sharedStore) SampleJournals(ctx context.Context, journals []uint32, each int) (map[uint32][]task.Record, error) {
	if s.faults.failReads.Load() > 0 {
		return nil, errStore
	}
	return call(ctx, s, func() (map[uint32][]task.Record, error) { return s.Store.SampleJournals(ctx, journals, each) })
}

func (s *sharedStore) MergeJournals(ctx context.Context, m task.Merge) (moved int, err error) {
	write := func() { moved, err = call(ctx, s, func() (int, error) { return s.Store.MergeJournals(ctx, m) }) }
	if around := s.faults.aroundMerge.Load(); around != nil {
		(*around)(write)
	} else {
		write()
	}
	if s.faults.strikes(&s.faults.loseAnswers) {
		return 0, errStore
	}
	return moved, err
}

func (s *sharedStore) Get(ctx context.Context, id string) (*task.Record, error) {
	return call(ctx, s, func() (*task.Record, error) { return s.Store.Get(ctx, id) })
}

func (s *sharedStore) GetMany(ctx context.Context, ids []string) ([]task.Record, error) {
	if s.faults.failLooks.Load() {
		return nil, errStore
	}
	return call(ctx, s, func() ([]task.Record, error) { return s.Store.GetMany(ctx, ids) })
}

func (s *sharedStore) Notes(ctx context.Context, q task.NoteQuery) (map[string][]task.Note, error) {
	if s.faults.failNotes.Load() || s.faults.failReads.Load() > 0 {
		return nil, errStore
	}
	return call(ctx, s, func() (map[string][]task.Note, error) { return s.Store.Notes(ctx, q) })
}

func (s *sharedStore) Dependents(ctx context.Context, q task.EdgeQuery) ([]task.Edge, error) {
	return call(ctx, s, func() ([]task.Edge, error) { return s.Store.Dependents(ctx, q) })
}

func (s *sharedStore) Contents(ctx context.Context, ids []string, maxBytes int) ([]task.Content, error) {
	return call(ctx, s, func() ([]task.Content, error) { return s.Store.Contents(ctx, ids, maxBytes) })
}

func (s *sharedStore) Originals(ctx context.Context, claims []string) (map[string]task.Original, error) {
	return call(ctx, s, func() (map[string]task.Original, error) { return s.Store.Originals(ctx, claims) })
}

func (s *sharedStore) Settings(ctx context.Context) ([]task.Setting, error) {
	return call(ctx, s, func() ([]task.Setting, error) { return s.Store.Settings(ctx) })
}

func (s *sharedStore) ReadSettings(ctx context.Context, r task.SettingRange) ([]task.Setting, error) {
	return call(ctx, s, func() ([]task.Setting, error) { return s.Store.ReadSettings(ctx, r) })
}

func (s *sharedStore) Shelves(ctx context.Context) ([]task.ShelfCount, error) {
	return call(ctx, s, func() ([]task.ShelfCount, error) { return s.Store.Shelves(ctx) })
}

func (s *sharedStore) ReadCold(ctx context.Context, q *task.ColdQuery) (*task.ColdPages, error) {
	if s.faults.failReads.Load() > 0 {
		return nil, errStore
	}
	return call(ctx, s, func() (*task.ColdPages, error) { return s.Store.ReadCold(ctx, q) })
}

func (s *sharedStore) Load(ctx context.Context, p task.Page) ([]task.Record, string, error) {
	return s.page(ctx, func() ([]task.Record, string, error) { return s.Store.Load(ctx, p) })
}

func (s *sharedStore) List(ctx context.Context, q task.Query) ([]task.Record, string, error) {
	return s.page(ctx, func() ([]task.Record, string, error) { return s.Store.List(ctx, q) })
}

func (s *sharedStore) Forgettable(ctx context.Context, at time.Time, p task.Page) ([]task.Record, string, error) {
	return s.page(ctx, func() ([]task.Record, string, error) { return s.Store.Forgettable(ctx, at, p) })
}

func (s *sharedStore) Close(limit time.Duration) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(s.life.ctx), limit)
	defer cancel()
	defer s.disconnect()
	_, err := call(ctx, s, func() (struct{}, error) { return struct{}{}, s.Release(ctx) })
	return err
}

func (s *sharedStore) disconnect() {
	s.closed.Store(true)
	s.Disconnect()
}
