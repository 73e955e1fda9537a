package cluster

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
)

// watcher follows all tasks, and checks that no outcome comes after a position beyond it.
type watcher struct {
	t        *testing.T
	mu       sync.Mutex
	results  map[string][]string
	position time.Time
}

func followAll(t *testing.T, b *balancer, owner string) (_ *watcher, stop func()) {
	o := &watcher{t: t, results: map[string][]string{}}
	return o, b.Follow(o, dispatch.Followed{Owner: owner})
}

func (o *watcher) Changed(r *task.Record, since time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if r.State.Terminal() {
		if r.Finished.Before(o.position) {
			o.t.Errorf("%s finished at %v, and came after the position %v", r.ID, r.Finished, o.position)
		}
		o.results[r.ID] = append(o.results[r.ID], string(r.Outcome.Result))
	}
	if since.After(o.position) {
		o.position = since
	}
}

// want checks that exactly these tasks came, each once.
func (o *watcher) want(result string, ids ...string) {
	o.t.Helper()
	synctest.Wait()
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, id := range ids {
		if got := o.results[id]; len(got) != 1 || got[0] != result {
			o.t.Fatalf("%s came %d times: %.20q", id, len(got), got)
		}
	}
	if len(o.results) != len(ids) {
		o.t.Fatalf("%d tasks came, want %d", len(o.results), len(ids))
	}
}

func TestFollowAll_TasksOfBothBalancers_AllOutcomesArrive(t *testing.T) {
	for name, result := range map[string]string{"small": "y", "large": strings.Repeat("y", 100_000)} {
		t.Run(name, func(t *testing.T) {
			pair(t, func(t *testing.T, a, b *balancer) {
				wa, wb := a.attach(t, "w"), b.attach(t, "w")
				b.enqueue(t, "before")
				wb.answer(<-wb.assigned, result)
				time.Sleep(time.Millisecond)
				all, stop := followAll(t, a, "")
				defer stop()
				none, stop := followAll(t, a, "another")
				defer stop()
				a.enqueue(t, "at-a")
				wa.answer(<-wa.assigned, result)
				b.enqueue(t, "at-b")
				wb.answer(<-wb.assigned, result)
				time.Sleep(time.Second)
				all.want(result, "at-a", "at-b")
				none.want(result)
				time.Sleep(time.Minute)
				if lag := time.Since(a.Position()); lag > 15*time.Second {
					t.Errorf("the position is %v ago", lag)
				}
			})
		})
	}
}

func TestFollowAll_BatchesAreMissing_OutcomesComeFromTheStore(t *testing.T) {
	tooOld := func(c *Cluster) { c.mail.Serve(changesOf.Name, nil) }
	for name, c := range map[string]struct {
		tasks      int
		result     string
		late, dies bool
		start      []func(*Cluster)
	}{
		"holder dies":       {tasks: 1, dies: true},
		"holder is too old": {tasks: 450, start: []func(*Cluster){tooOld}},
		"holder is new":     {tasks: 1, late: true},
		"batch overflows":   {tasks: 2000, result: strings.Repeat("y", 4000)},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := memory.New()
				a := startBalancer(t, s, Options{})
				var b *balancer
				if !c.late {
					b = startBalancer(t, s.Share(), Options{}, c.start...)
				}
				all, stop := followAll(t, a, "")
				defer stop()
				time.Sleep(30*time.Second + 100*time.Millisecond)
				if c.late {
					b = startBalancer(t, s.Share(), Options{})
				}
				w, ids := b.attach(t, "w"), []string{}
				for i := range c.tasks {
					ids = append(ids, fmt.Sprint("t", i))
					b.enqueue(t, ids[i])
					w.answer(<-w.assigned, c.result)
				}
				if synctest.Wait(); c.dies {
					b.kill()
				}
				time.Sleep(5 * time.Second)
				all.want(c.result, ids...)
				time.Sleep(time.Minute)
				all.want(c.result, ids...)
				if lag := time.Since(a.Position()); lag > 30*time.Second {
					t.Errorf("the position is %v ago", lag)
				}
			})
		})
	}
}

func TestFollowAll_NoFollowerRemains_NoMailIsSent(t *testing.T) {
	pair(t, func(t *testing.T, a, b *balancer) {
		b.attach(t, "w").work()
		_, stop := followAll(t, a, "")
		time.Sleep(time.Second)
		stop()
		time.Sleep(time.Second)
		before := a.store.sent.Load() + b.store.sent.Load()
		b.enqueue(t, "unseen")
		time.Sleep(5 * time.Second)
		if n := a.store.sent.Load() + b.store.sent.Load() - before; before == 0 || n != 0 {
			t.Errorf("%d messages with a follower, %d without", before, n)
		}
		later, stop := followAll(t, a, "")
		defer stop()
		time.Sleep(5 * time.Second)
		later.want("")
	})
}
