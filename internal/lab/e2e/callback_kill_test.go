package e2e

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"reparto/client"
	"reparto/internal/core/task"
	"reparto/internal/store/file"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

// The balancer is killed again and again while it stores outcomes. The test reads the data
// directory after each kill, so that no restart can repair what the kill has left.
func TestCallback_BalancerIsKilled_EachStoredOutcomeHasOne(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	const tasksPerKill = 60
	dir := t.TempDir()
	restart := func() *balancer {
		return startBalancer(t, "--store", "file:"+dir, "--store-limit", "1m", "--claim-window", "1ms", "--max-lost-durable", "100")
	}
	var ids []string
	for range testkit.Scale(3, 12) {
		b := restart()
		ids = append(ids, b.enqueueWithCallbacks(len(ids), tasksPerKill)...)
		left := atomic.Int32{}
		left.Store(20 + rand.Int32N(tasksPerKill-20))
		stop := b.workWithCallbacks(func() {
			if left.Add(-1) == 0 {
				b.Kill()
			}
		})
		b.Exit()
		stop()
		t.Logf("%d of %d tasks have an outcome", wantCallbackPerOutcome(t, dir), len(ids))
	}
	b := restart()
	defer b.workWithCallbacks(func() {})()
	c := client.New(b.conn)
	defer c.Close()
	for _, id := range ids {
		ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
		t.Cleanup(cancel)
		_, _ = c.Wait(ctx, id) // some tasks fail
		info, err := c.Get(ctx, id)
		if err != nil {
			t.Fatal(err)
		}
		if out, err := c.Wait(ctx, info.CallbackID); err != nil || string(out.Result) != fmt.Sprint(id, " ", info.State) {
			t.Fatalf("the callback of %s, which is %s, has returned %q, %v", id, info.State, out.Result, err)
		}
	}
	b.Kill()
	if n := wantCallbackPerOutcome(t, dir); n != len(ids) {
		t.Errorf("%d of %d tasks have an outcome", n, len(ids))
	}
}

func (b *balancer) enqueueWithCallbacks(first, n int) (ids []string) {
	b.t.Helper()
	c := client.New(b.conn)
	defer c.Close()
	tasks := make([]client.DurableTask, n)
	for i := range tasks {
		tasks[i] = client.DurableTask{ID: fmt.Sprint("t", first+i), Function: "f", OnFinish: client.Callback{Function: "notify"}}
	}
	for _, e := range c.EnqueueAll(b.t.Context(), tasks) {
		if e.Err != nil {
			b.t.Fatal(e.Err)
		}
		ids = append(ids, e.ID)
	}
	return ids
}

// workWithCallbacks runs a worker for f, which calls running and fails a tenth of its tasks, and
// for notify.
func (b *balancer) workWithCallbacks(running func()) (stop func()) {
	ctx, cancel := context.WithCancel(b.t.Context())
	var working sync.WaitGroup
	working.Go(func() {
		_ = worker.Run(ctx, b.conn, worker.Handlers{ // the balancer may be dead when it stops
			"f": func(_ context.Context, t worker.Task) ([]byte, error) {
				if running(); strings.HasSuffix(t.ID, "7") {
					return nil, worker.Fail("UNLUCKY", fmt.Errorf("%s fails", t.ID))
				}
				return []byte(t.ID), nil
			},
			"notify": func(_ context.Context, t worker.Task) ([]byte, error) {
				return []byte(t.Metadata[task.FinishedTaskID] + " " + t.Metadata[task.FinishedState]), nil
			},
		}, worker.Options{Slots: 4, DrainTimeout: 1})
	})
	return func() {
		cancel()
		working.Wait()
	}
}

// wantCallbackPerOutcome checks that each finished task of f in a data directory has one callback,
// and that there are no other callbacks. It returns the number of these tasks.
func wantCallbackPerOutcome(t *testing.T, dir string) (finished int) {
	t.Helper()
	store, err := file.Open(t.Context(), dir, file.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	surplus := map[string]int{} // callbacks less outcomes, by task
	for q := (task.Query{Limit: 1000}); ; {
		page, next, err := store.List(t.Context(), q)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range page {
			if id, _, isCallback := strings.Cut(r.ID, "@"); isCallback {
				surplus[id]++
			} else if r.State.Terminal() {
				surplus[id]--
				finished++
			}
		}
		if q.Before = next; next == "" {
			break
		}
	}
	for id, n := range surplus {
		if n != 0 {
			t.Fatalf("task %s has %+d callbacks, compared with its outcomes", id, n)
		}
	}
	return finished
}
