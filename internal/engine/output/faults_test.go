package output_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/cluster"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/output"
	"reparto/internal/store/memory"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
)

var errBroken = errors.New("the store is broken")

func TestAppend_StoreFails_ReachesReadersButIsNotAcknowledged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := begin(t, dispatch.Options{})
		r := s.open(s.d)
		r.want("")
		s.store.Fail(errBroken)
		s.send(1, 3, "x")
		r.want("1:1 1:2 1:3")
		s.wantAcked(0)
		s.store.Fail(nil)
		s.wantAcked(3)
		s.open(s.d).want("1:1 1:2 1:3")
	})
}

func TestAppend_StoreRefusesNotes_SkipsThemAndTheTaskSucceeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := begin(t, dispatch.Options{})
		s.store.Refuse(func(c *task.Change) string {
			if c.NotesOf != "" && task.NoteBytes(c.Notes) > 1000 {
				return "too large"
			}
			return ""
		})
		large := strings.Repeat("x", 1000)
		s.send(1, 2, large)
		s.wantAcked(2)
		s.send(3, 3, "x")
		s.wantAcked(3)
		s.send(4, 6, large)
		s.finish(6)
		s.open(s.d).want("skipped 2 1:3 skipped 3")
		if got := s.d.Outputs().Stats(); got.Items != 6 || got.Dropped != 5 {
			t.Errorf("stats %+v; want 5 of 6 items dropped", got)
		}
	})
}

func TestAppend_MemoryIsFull_SkipsItemsInBoundedMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 3500
		s := begin(t, dispatch.Options{Output: output.Options{MaxMemory: limit}})
		s.store.Fail(errBroken)
		s.send(1, 10_000, strings.Repeat("x", 1000))
		if got := s.d.Outputs().Stats().Bytes; got > limit {
			t.Errorf("the items take %d bytes; want at most %d", got, limit)
		}
		s.store.Fail(nil)
		s.wantAcked(10_000)
		s.send(10_001, 10_001, "x")
		s.finish(10_001)
		s.open(s.d).want("1:1 1:2 1:3 skipped 9997 1:10001")
	})
}

func TestAppend_EarlierAttempt_IsAcknowledgedAndDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := begin(t, dispatch.Options{})
		s.send(1, 1, "x")
		time.Sleep(attemptTimeout + time.Second)
		s.send(2, 3, "x")
		s.wantAcked(3)
		s.open(s.d).want("1:1")
	})
}

func TestEnd_ResultThroughAnotherBalancer_ReportsTheMissingItems(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := begin(t, dispatch.Options{})
		s.send(1, 2, "x")
		s.wantAcked(2)
		s.ses.Detach(dispatch.ErrGone)
		s.d.LateResults(t.Context(), []dispatch.LateResult{{Result: s.result(7), WorkerID: "w", Functions: []string{"f"}}})
		s.wantSucceeded()
		s.open(s.d).want("1:1 1:2 skipped 5")
	})
}

func TestTake_TaskWithoutOutput_CostsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := begin(t, dispatch.Options{StoreCheck: time.Hour})
		before := s.store.Writes()
		s.ses.Progress(s.task.Token, dispatch.Progress{WorkerID: "as a peer reports it"})
		time.Sleep(time.Second)
		s.finish(0)
		if r, _ := s.store.Get(t.Context(), "t"); r.HasOutput || s.store.Writes() != before+1 {
			t.Errorf("HasOutput is %v after %d writes; want only the write of the outcome", r.HasOutput, s.store.Writes()-before)
		}
	})
	streams, changes := output.New(nil, nil, output.Options{}), []task.Change{storetest.New(storetest.Small("t", task.Running))}
	if n := testing.AllocsPerRun(100, func() { streams.Take(changes, 1) }); n > 0 {
		t.Errorf("Take allocates %v times", n)
	}
}

func TestAppend_SteadyOutput_IsWrittenAtIntervalsWithoutTheRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := begin(t, dispatch.Options{})
		var notes, records atomic.Int32
		s.store.Refuse(func(c *task.Change) string {
			if c.Record != nil {
				records.Add(1)
			} else {
				notes.Add(1)
			}
			return ""
		})
		for n := range uint64(200) {
			s.send(n+1, n+1, "x")
			time.Sleep(10 * time.Millisecond)
		}
		s.wantAcked(200)
		if records.Load() != 1 || notes.Load() > 12 {
			t.Errorf("2 s of output wrote the record %d times and notes %d times; want 1 and at most 12", records.Load(), notes.Load())
		}
		s.send(201, 204, strings.Repeat("x", output.MaxItem))
		if synctest.Wait(); s.acked.Load() != 204 {
			t.Error("64 KiB wait for the next interval")
		}
	})
}

// counting counts the queries for notes.
type counting struct {
	*memory.Store
	queries atomic.Int32
}

func (c *counting) Notes(ctx context.Context, q task.NoteQuery) (map[string][]task.Note, error) {
	c.queries.Add(1)
	return c.Store.Notes(ctx, q)
}

// elsewhere starts a balancer that shares a store, and holds no task.
func elsewhere(t *testing.T, store dispatch.Store) *dispatch.Dispatcher {
	t.Helper()
	peers, err := cluster.New(memory.New(), cluster.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return open(t, dispatch.Options{Store: store, Peers: peers})
}

func TestPoll_ManyFollowersAtAnotherBalancer_ShareOneQuery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := begin(t, dispatch.Options{})
		store := &counting{Store: s.memory.Share()}
		other := elsewhere(t, store)
		var readers []*reader
		for i := range 50 {
			idle := &reader{t, other.Outputs().Open(fmt.Sprint("idle", i), output.Request{Follow: true})}
			defer idle.Close()
			readers = append(readers, s.open(other))
			idle.want("")
			readers[i].want("")
		}
		store.queries.Store(0)
		for n := range uint64(5) {
			s.send(n+1, n+1, "x")
			time.Sleep(2*output.Interval + time.Millisecond)
			for _, r := range readers {
				r.want(fmt.Sprint("1:", n+1))
			}
		}
		if n := store.queries.Load(); n > 10 {
			t.Errorf("%d queries in 10 intervals", n)
		}
	})
}

// TestOutput_FaultsAtRandom_LosesAndRepeatsNothing: writes fail before and after their effect, the
// worker reconnects, the balancer is killed, and readers of all speeds move between two balancers.
func TestOutput_FaultsAtRandom_LosesAndRepeatsNothing(t *testing.T) {
	for seed := range testkit.Scale[uint64](10, 300) {
		synctest.Test(t, func(t *testing.T) { failAtRandom(t, seed) })
	}
}

func failAtRandom(t *testing.T, seed uint64) {
	t.Helper()
	const items = 1500
	s := begin(t, dispatch.Options{Output: output.Options{MaxTask: 64 << 20}})
	var doors [2]atomic.Pointer[dispatch.Dispatcher]
	doors[0].Store(s.d)
	doors[1].Store(elsewhere(t, s.memory.Share()))
	var readers sync.WaitGroup
	for i := range uint64(4) {
		readers.Go(func() { readAtRandom(t, rand.New(rand.NewPCG(seed, i+1)), &doors, items) })
	}
	r := rand.New(rand.NewPCG(seed, 0))
	text := strings.Repeat("x", r.IntN(2000))
	for sent := uint64(0); s.acked.Load() < items; time.Sleep(time.Duration(r.IntN(100)) * time.Millisecond) {
		switch fault := r.IntN(40); {
		case fault == 0:
			s.store.Fail(errBroken)
		case fault == 1:
			s.store.FailAfter(errBroken)
		case fault == 2:
			s.ses.Detach(dispatch.ErrBroken)
			s.attach()
			sent = s.acked.Load()
		case fault == 3:
			s.restart()
			doors[0].Store(s.d)
			sent = s.acked.Load()
		case fault < 12:
			s.store.Fail(nil)
		}
		next := min(sent+r.Uint64N(40), s.acked.Load()+200, items)
		s.send(sent+1, next, text)
		sent = max(sent, next)
	}
	s.store.Fail(nil)
	s.finish(items)
	readers.Wait()
	time.Sleep(time.Second)
	for i := range doors {
		if got := doors[i].Load().Outputs().Stats(); got.Bytes != 0 || got.Readers != 0 {
			t.Errorf("seed %d: balancer %d still has %+v", seed, i, got)
		}
	}
}

func readAtRandom(t *testing.T, r *rand.Rand, doors *[2]atomic.Pointer[dispatch.Dispatcher], items uint64) {
	t.Helper()
	pause, began := 1+r.IntN(1000), time.Now()
	for at := (output.Position{}); at.Number < items; {
		from := doors[r.IntN(2)].Load().Outputs().Open("t", output.Request{After: at, Kinds: allKinds, Follow: true})
		for range 1 + r.IntN(20) {
			b, _, err := from.Next(t.Context())
			for _, it := range b.Items {
				if at = (output.Position{Attempt: 1, Number: at.Number + 1}); it.Position != at {
					err = fmt.Errorf("got item %v", it.Position)
				}
			}
			if err != nil || b.Skipped > 0 || b.Restarted || time.Since(began) > time.Hour {
				t.Errorf("at %v after %v: %v, %d skipped, restarted %v", at, time.Since(began), err, b.Skipped, b.Restarted)
				at.Number = items
				break
			}
			time.Sleep(time.Duration(1+r.IntN(pause)) * time.Millisecond) // never 0, or time would stand still
		}
		from.Close()
	}
}

// An assignment that reaches no worker is taken back, and the attempt before it may still win.
func TestSaw_LaterAttemptIsTakenBack_ReturnsToTheOneBefore(t *testing.T) {
	for name, c := range map[string]struct {
		firstSave int
		want      string
	}{"plain": {0, "1:1 1:2 1:3"}, "a run is not discarded": {1, "1:3"}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := begin(t, dispatch.Options{})
				r := s.open(s.d)
				s.send(1, 2, "x")
				rec := &task.Record{Task: task.Task{HasOutput: true, Durable: &task.Durable{}}, State: task.Running, Attempts: []task.Attempt{{Number: 1}, {Number: 2}}}
				rec.SetRun(task.Run{FirstSave: c.firstSave})
				r.Saw(rec)
				r.want("1:1 1:2")
				resumed := &reader{t, s.d.Outputs().Open("t", output.Request{Kinds: allKinds, After: r.Position()})}
				defer resumed.Close()

				s.send(3, 3, "x")
				s.finish(3)
				rec.State, rec.Attempts = task.Succeeded, rec.Attempts[:1]
				for _, r := range []*reader{r, resumed} {
					r.Saw(rec)
					r.want(c.want)
				}
			})
		})
	}
}

func TestAppend_RunExceedsItsLimit_ReadersCountTheItemsOfDeletedAttempts(t *testing.T) {
	for _, sleep := range []time.Duration{0, time.Minute} { // without a sleep, no write ends an attempt
		synctest.Test(t, func(t *testing.T) {
			s := begin(t, dispatch.Options{Output: output.Options{MaxTask: 16 << 10}})
			for i := range 4 {
				s.send(1, 2, strings.Repeat("x", 9000))
				time.Sleep(time.Second)
				r := s.result(2)
				r.Failure, r.Suspend = &task.Failure{Reason: task.ReasonCancelled, Retry: true}, []task.Suspend{{SleepName: fmt.Sprint(i), Sleep: sleep}}
				s.ses.Results([]dispatch.Result{r})
				s.task = <-s.got
			}
			s.finish(0)
			s.open(s.d).want("skipped 2 skipped 2 skipped 2 4:1 4:2")
		})
	}
}
