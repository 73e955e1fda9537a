package cluster

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/home"
	taskwaits "reparto/internal/engine/waits"
	"reparto/internal/store/memory"
)

// enqueueAfter enqueues a task of the function g that waits for others.
func (b *balancer) enqueueAfter(t *testing.T, id string, after ...string) {
	t.Helper()
	batch := []dispatch.Enqueuing{{Task: durable(id)}}
	batch[0].Task.Function, batch[0].Task.Durable.After = "g", &task.After{IDs: after, Count: len(after), Open: len(after)}
	if b.Enqueue(t.Context(), batch); batch[0].Err != nil {
		t.Fatal(batch[0].Err)
	}
}

func wantStored(t *testing.T, s *memory.Store, id string, want task.State) {
	t.Helper()
	synctest.Wait()
	if r, err := s.Get(t.Context(), id); err != nil || r.State != want {
		t.Fatalf("%s: %+v, %v; want %v", id, r, err, want)
	}
}

func TestAfter_DependencyAtAnotherBalancer_ItsHolderReportsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memory.New()
		a, b := startBalancer(t, store, Options{}), startBalancer(t, store.Share(), Options{})
		time.Sleep(5*time.Second + 100*time.Millisecond) // they know each other, and no query is due
		a.enqueue(t, "x", "y")
		b.enqueueAfter(t, "join", "x", "y")
		b.enqueueAfter(t, "next", "x")
		w := a.attach(t, "w")
		x, y := <-w.assigned, <-w.assigned
		w.answer(x, "done")
		wantStored(t, store, "next", task.Queued)
		wantStored(t, store, "join", task.Scheduled)
		w.Results([]dispatch.Result{{TaskID: y.TaskID, Attempt: y.Attempt, Token: y.Token, Failure: &task.Failure{Reason: "BAD"}}})
		wantStored(t, store, "join", task.Cancelled)
	})
}

func TestAfter_EitherHolderIsKilled_WaitEndsAllTheSame(t *testing.T) {
	for _, killed := range []int{0, 1} {
		synctest.Test(t, func(t *testing.T) {
			store := memory.New()
			all := []*balancer{startBalancer(t, store.Share(), Options{}), startBalancer(t, store.Share(), Options{})}
			time.Sleep(5 * time.Second)
			all[0].enqueue(t, "x")
			all[1].enqueueAfter(t, "join", "x")
			synctest.Wait()
			all[killed].kill()
			time.Sleep(20 * time.Second)
			wantStored(t, store, "join", task.Scheduled)
			all[1-killed].attach(t, "w").work()
			wantStored(t, store, "join", task.Queued)
		})
	}
}

func TestAfter_ReportsAreLost_OneQueryPerThousandTasksFindsTheOutcomes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memory.New()
		silent, err := dispatch.Open(dispatch.Options{Store: store.Share()}) // it reads no mail
		if err != nil {
			t.Fatal(err)
		}
		defer silent.Close()
		a, b := &balancer{Backend: &Backend{Router: &home.Router{Dispatcher: silent}}}, startBalancer(t, store, Options{})
		batch, ids := make([]dispatch.Enqueuing, 2000), make([]string, 2000)
		for i := range batch {
			ids[i] = fmt.Sprint("t", i)
			batch[i].Task = durable(ids[i])
		}
		silent.Enqueue(t.Context(), batch)
		b.enqueueAfter(t, "join", ids...)
		synctest.Wait()
		before := b.store.queries.Load()
		time.Sleep(10 * time.Second)
		if n := b.store.queries.Load() - before; n > 20 {
			t.Errorf("%d queries in 10 s", n)
		}
		a.attach(t, "w").work()
		time.Sleep(time.Second)
		wantStored(t, store, "join", task.Queued)
	})
}

func TestAfter_GraphAcrossHomes_IsStoredInOrderAndRefusedTogether(t *testing.T) {
	homed(t, task.FunctionLimits{Scope: task.ScopeCluster}, func(t *testing.T, home, other *balancer, w *worker) {
		taken := durable("taken")
		taken.Fingerprint = "of other content"
		home.try(t, taken)
		var batch []dispatch.Enqueuing
		for _, step := range [][]string{ // the ID, the function, and the dependencies
			{"a", "g"}, {"b", "f", "a"}, {"c", "f", "b"}, {"d", "g", "c"},
			{"taken", "f"}, {"x", "f", "taken"}, {"y", "g", "x"}, {"z", "f", "unknown"},
		} {
			one := durable(step[0])
			if one.Function = step[1]; len(step) > 2 {
				one.Durable.After = &task.After{IDs: step[2:], Count: 1, Open: 1, OmitResults: true}
			}
			batch = append(batch, dispatch.Enqueuing{Task: one})
		}
		other.Enqueue(t.Context(), batch)
		for i, want := range []string{"", "", "", "", "other content", "taken was refused", "taken was refused", "unknown does not exist"} {
			_, dependency := errors.AsType[*taskwaits.DependencyError](batch[i].Err)
			if err := batch[i].Err; (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) || dependency != (i > 4) {
				t.Errorf("%s: %v; want %q", batch[i].Task.ID, err, want)
			}
		}
		if !home.Holds("b") || !other.Holds("d") {
			t.Fatal("the tasks are not at their homes")
		}
		w.work()
		if _, err := other.CancelTask(t.Context(), "a"); err != nil {
			t.Fatal(err)
		}
		if r, err := other.WaitTask(t.Context(), "d"); err != nil || r.Cause().TaskID != "a" {
			t.Errorf("the last task: %+v, %v", r, err)
		}
	})
}
