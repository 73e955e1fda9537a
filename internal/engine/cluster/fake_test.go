package cluster

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit"
	"reparto/internal/wire/loop"
)

func TestMain(m *testing.M) {
	testkit.CollectRarely()
	goleak.VerifyTestMain(m)
}

// sharedStore is the store of one balancer. It can be cut off from the others.
type sharedStore struct {
	*memory.Store
	cut        atomic.Bool
	mute       atomic.Bool  // only Beat fails
	unsure     atomic.Bool  // only Write fails, after it has taken effect
	slowWrite  atomic.Bool  // Write takes a second
	unsureMove atomic.Bool  // the same for MoveHomes
	slowDone   atomic.Bool  // Done takes a second
	noDone     atomic.Bool  // only Done fails
	doneReply  atomic.Int64 // the time.Duration that Done takes to return, after it has taken effect
	unloadable atomic.Bool  // only Load fails
	queries    atomic.Int64 // calls of GetMany
	others     atomic.Int64 // calls of Write and Get
	sent       atomic.Int64 // messages

	slowLoad          atomic.Bool                 // Load takes a second
	unloadableJournal atomic.Uint32               // Load fails for it
	staleRead         atomic.Pointer[task.Record] // the next GetMany returns it

	perMovedTask atomic.Int64 // the time.Duration that MergeJournals takes for each task
	failsOver    atomic.Bool  // each Write succeeds only after a recovery
	recoveries   atomic.Uint64

	mu              sync.Mutex // guards what follows
	adopted, loaded []uint32   // journals, in the order of the calls
}

var errCut = errors.New("no connection to the database")

func (s *sharedStore) reach() error {
	if s.cut.Load() {
		return errCut
	}
	return nil
}

func (s *sharedStore) Get(ctx context.Context, id string) (*task.Record, error) {
	s.others.Add(1)
	return s.Store.Get(ctx, id)
}

func (s *sharedStore) Write(ctx context.Context, changes []task.Change) ([]task.Verdict, error) {
	s.others.Add(1)
	if err := s.reach(); err != nil {
		return nil, err
	}
	if s.slowWrite.Load() {
		time.Sleep(time.Second)
	}
	if s.failsOver.Load() {
		s.recoveries.Add(1)
	}
	verdicts, err := s.Store.Write(ctx, changes)
	if s.unsure.Load() {
		return nil, errCut
	}
	return verdicts, err
}

func (s *sharedStore) GetMany(ctx context.Context, ids []string) ([]task.Record, error) {
	s.queries.Add(1)
	if err := s.reach(); err != nil {
		return nil, err
	}
	if stale := s.staleRead.Swap(nil); stale != nil {
		return []task.Record{*stale}, nil
	}
	return s.Store.GetMany(ctx, ids)
}

func (s *sharedStore) Load(ctx context.Context, p task.Page) ([]task.Record, string, error) {
	if s.unloadable.Load() {
		return nil, "", errCut
	}
	if p.Journal != 0 {
		if s.slowLoad.Load() {
			loop.Sleep(ctx, time.Second)
		}
		if p.Journal == s.unloadableJournal.Load() {
			return nil, "", errCut
		}
		s.mu.Lock()
		s.loaded = append(s.loaded, p.Journal)
		s.mu.Unlock()
	}
	return s.Store.Load(ctx, p)
}

func (s *sharedStore) Adopt(ctx context.Context, seen task.JournalInfo) (bool, error) {
	s.mu.Lock()
	s.adopted = append(s.adopted, seen.ID)
	s.mu.Unlock()
	return s.Store.Adopt(ctx, seen)
}

func (s *sharedStore) Done(ctx context.Context, ids []uint64) error {
	if s.noDone.Load() {
		return errCut
	}
	if s.slowDone.Load() {
		time.Sleep(time.Second)
	}
	err := s.Store.Done(ctx, ids)
	if delay := time.Duration(s.doneReply.Load()); delay > 0 && !loop.Sleep(ctx, delay) {
		return ctx.Err()
	}
	return err
}

func (s *sharedStore) Beat(ctx context.Context) ([]task.JournalInfo, error) {
	if err := s.reach(); err != nil || s.mute.Load() {
		return nil, cmp.Or(err, errCut)
	}
	return s.Store.Beat(ctx)
}

func (s *sharedStore) MoveHomes(ctx context.Context, functions []string) (map[string]uint32, error) {
	journals, err := s.Store.MoveHomes(ctx, functions)
	if s.unsureMove.Load() {
		return nil, errCut
	}
	return journals, err
}

func (s *sharedStore) MergeJournals(ctx context.Context, m task.Merge) (moved int, _ error) {
	for _, tasks := range m.From {
		if !loop.Sleep(ctx, time.Duration(len(tasks))*time.Duration(s.perMovedTask.Load())) {
			return 0, ctx.Err()
		}
	}
	return s.Store.MergeJournals(ctx, m)
}

func (s *sharedStore) Send(ctx context.Context, messages []task.Message) error {
	s.sent.Add(int64(len(messages)))
	return s.Store.Send(ctx, messages)
}

func (s *sharedStore) Receive(ctx context.Context) (task.Inbox, error) {
	if err := s.reach(); err != nil {
		return task.Inbox{}, err
	}
	return s.Store.Receive(ctx)
}

// balancer is one of several on a store. Use it inside a bubble.
type balancer struct {
	*Backend
	store *sharedStore
	stop  context.CancelFunc
	err   error // of Run
	ended sync.WaitGroup
}

// startBalancer starts a balancer that is stopped at the end of the test.
func startBalancer(t *testing.T, s *memory.Store, o Options, beforeRun ...func(*Cluster)) *balancer {
	t.Helper()
	return startBalancerWith(t, s, o, dispatch.Options{}, beforeRun...)
}

func startBalancerWith(t *testing.T, s *memory.Store, o Options, local dispatch.Options, beforeRun ...func(*Cluster)) *balancer {
	t.Helper()
	b := &balancer{store: &sharedStore{Store: s}}
	c, err := New(b.store, o)
	if err != nil {
		t.Fatal(err)
	}
	local.Store, local.Cold, local.Peers = b.store, s, c
	local.StoreRecoveries = b.store.recoveries.Load
	d, err := dispatch.Open(local)
	if err != nil {
		t.Fatal(err)
	}
	b.Backend = c.Join(d)
	for _, f := range beforeRun {
		f(c)
	}
	ctx, stop := context.WithCancel(context.WithoutCancel(t.Context()))
	b.stop = stop
	b.ended.Go(func() { b.err = c.Run(ctx) })
	t.Cleanup(b.end)
	time.Sleep(time.Millisecond) // its first beat
	return b
}

// end stops everything and releases nothing.
func (b *balancer) end() {
	b.stop()
	b.ended.Wait()
	b.Close()
}

// leaveAfter stops the balancer after a delay, and releases its journals. The test's end waits for that.
func (b *balancer) leaveAfter(t *testing.T, delay time.Duration) {
	t.Helper()
	var leaving sync.WaitGroup
	t.Cleanup(leaving.Wait)
	leaving.Go(func() {
		time.Sleep(delay)
		b.end()
		if err := b.c.Release(context.WithoutCancel(t.Context())); err != nil {
			t.Error(err)
		}
	})
}

// kill ends the balancer without a trace in the store.
func (b *balancer) kill() {
	b.store.cut.Store(true)
	b.store.Disconnect()
	b.end()
}

// hang is kill, but the store keeps the balancer's session. So the adoption takes a full lease.
func (b *balancer) hang() {
	b.store.cut.Store(true)
	b.end()
}

func (b *balancer) enqueue(t *testing.T, ids ...string) {
	t.Helper()
	for _, id := range ids {
		batch := []dispatch.Enqueuing{{Task: durable(id)}}
		if b.Enqueue(t.Context(), batch); batch[0].Err != nil || batch[0].Existed {
			t.Fatalf("enqueue %s: %+v", id, batch[0])
		}
	}
}

func durable(id string) task.Task {
	t := task.Task{
		ID: id, OwnID: true, Function: "f", Payload: []byte("x"), Deadline: time.Now().Add(time.Hour), MaxAttempts: 2,
		Durable: &task.Durable{TTL: time.Hour, Retention: time.Hour},
	}
	t.Fingerprint = t.Content()
	return t
}

// worker is a worker that records its assignments.
type worker struct {
	dispatch.Session
	assigned chan dispatch.Assignment
	acked    chan uint64
	cancels  chan dispatch.Cancel
}

// attach connects a worker with 10 slots until the test ends.
func (b *balancer) attach(t *testing.T, id string, running ...dispatch.Claim) *worker {
	t.Helper()
	ses, err := b.Attach(dispatch.Registration{WorkerID: id, Slots: 10, Functions: []string{"f"}, Running: running})
	if err != nil {
		t.Fatal(err)
	}
	w := &worker{ses, make(chan dispatch.Assignment, 1000), make(chan uint64, 20_000), make(chan dispatch.Cancel, 1000)}
	go func() {
		var f dispatch.Frame
		for ses.Next(&f) == nil {
			for _, a := range f.Assign {
				w.assigned <- a
			}
			for _, token := range f.Acked {
				w.acked <- token
			}
			for _, c := range f.Cancel {
				w.cancels <- c
			}
			ses.Heard()
		}
	}()
	return w
}

func (w *worker) answer(a dispatch.Assignment, output string) {
	w.Results([]dispatch.Result{{TaskID: a.TaskID, Attempt: a.Attempt, Token: a.Token, Output: []byte(output)}})
}

// work answers all assignments until the session ends.
func (w *worker) work() {
	go func() {
		for {
			select {
			case a := <-w.assigned:
				w.answer(a, "done")
			case <-w.Ended():
				return
			}
		}
	}()
}
