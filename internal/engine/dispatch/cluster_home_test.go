package dispatch

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/store/memory"
)

// losingAnswers is a store whose next write takes effect, but returns an error, if lose is set.
type losingAnswers struct {
	*memory.Store
	lose atomic.Bool
}

func (s *losingAnswers) Write(ctx context.Context, changes []task.Change) ([]task.Verdict, error) {
	verdicts, err := s.Store.Write(ctx, changes)
	if s.lose.Swap(false) {
		return nil, errors.New("the answer was lost")
	}
	return verdicts, err
}

func TestHome_FailedWriteHasStoredATask_NoLaterOneOvertakesIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &losingAnswers{Store: memory.New()}
		d, err := Open(Options{
			Store: store, Peers: idlePeers{},
			FileLimits: map[string]task.FunctionLimits{"f": {KeyOrder: task.StrictOrder}},
		})
		if err != nil {
			t.Fatal(err)
		}
		defer d.Close()
		journals, err := store.Beat(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		own := journals[0].Journal
		d.SetHomes(map[string]uint32{"f": own.ID})
		d.SetJournals([]task.Journal{own})
		enqueue := func(id string) Enqueuing {
			batch := []Enqueuing{{Task: task.Task{
				ID: id, Function: "f", Deadline: time.Now().Add(time.Hour), MaxAttempts: 1, Durable: &task.Durable{TTL: time.Hour, Retention: time.Hour},
			}}}
			d.Enqueue(t.Context(), batch)
			return batch[0]
		}
		store.lose.Store(true)
		if enqueue("first").Err == nil {
			t.Fatal("the write has not failed")
		}
		time.Sleep(time.Second) // until a write succeeds
		if err := enqueue("second").Err; !errors.Is(err, ErrNotHome) {
			t.Fatalf("before the journal is loaded again: %v", err)
		}
		if _, err := d.Adopt(t.Context(), own.ID); err != nil {
			t.Fatal(err)
		}
		if b := enqueue("second"); b.Err != nil || !d.Holds("first") {
			t.Errorf("afterwards: %v; the first task is loaded: %v", b.Err, d.Holds("first"))
		}
	})
}

func TestHomeTable_JournalIsLoaded_OpensItsHomesOnlyAfterACompleteLoad(t *testing.T) {
	var loading bool
	h := newHomeTable(true, func(_ string, is bool) { loading = is }, func([]uint32, bool) {})
	var loaded func()
	begin, end := func() { loaded = h.beginLoading(7) }, func() { loaded() }
	for _, step := range []struct {
		name    string
		do      func()
		want    Home
		loading bool
	}{
		{"limits", func() { h.setLimits("f", &task.FunctionLimits{Scope: task.ScopeCluster}) }, Home{Needed: true}, false},
		{"claimed elsewhere", func() { h.setStored(map[string]uint32{"f": 7}) }, Home{Journal: 7, Needed: true}, false},
		{"no limits", func() { h.setLimits("f", &task.FunctionLimits{}) }, Home{Journal: 7}, false},
		{"adopted", begin, Home{Journal: 7}, true},
		{"a write fails", h.closeAll, Home{Journal: 7}, true},
		{"the outdated load ends", end, Home{Journal: 7}, true},
		{"the next load begins", begin, Home{Journal: 7}, true},
		{"it ends", end, Home{Journal: 7, Here: true}, false},
		{"another write fails", h.closeAll, Home{Journal: 7}, true},
		{"deleted", func() { h.setStored(nil) }, Home{}, false},
	} {
		if step.do(); h.all()["f"] != step.want || loading != step.loading {
			t.Errorf("%s: %+v, loading %v; want %+v, %v", step.name, h.all()["f"], loading, step.want, step.loading)
		}
	}
}

func TestHandOverHomes_MoveTimesOut_MovesOneHomeAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, ordered := memory.New(), task.FunctionLimits{KeyOrder: task.StrictOrder}
		d := open(t, Options{
			Store: store, Cold: store, Peers: idlePeers{}, FileLimits: map[string]task.FunctionLimits{"f": ordered, "g": ordered},
		})
		defer d.Close()
		journals, err := store.Beat(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		own := journals[0].Journal
		d.SetHomes(map[string]uint32{"f": own.ID, "g": own.ID})
		d.SetJournals([]task.Journal{own})
		batch := make([]Enqueuing, 100)
		for i := range batch {
			batch[i].Task = durableTask(backlogID(i), "x")
			batch[i].Task.Function = []string{"f", "g"}[i%2]
		}
		d.Enqueue(t.Context(), batch)
		d.mu.Lock()
		d.phase.draining = true
		d.mu.Unlock()
		var tried []string
		for range 4 {
			_, err = d.HandOverHomes(t.Context(), func(ctx context.Context, functions []string) (map[string]uint32, error) {
				tried = append(tried, strings.Join(functions, ""))
				return map[string]uint32{functions[0]: 9}, readRows(ctx, 60*len(functions))
			})
		}
		if want := []string{"fg", "f", "g"}; err != nil || !slices.Equal(tried, want) {
			t.Errorf("tried to move %q, then %v; want %q", tried, err, want)
		}
	})
}
