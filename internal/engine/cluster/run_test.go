package cluster

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
)

func TestRun_BalancerIsKilled_AnotherFinishesItsTasks(t *testing.T) {
	pair(t, func(t *testing.T, a, b *balancer) {
		a.enqueue(t, "t")
		b.attach(t, "w").work()
		time.Sleep(20 * time.Second)
		a.kill()
		began := time.Now()
		r, err := b.WaitTask(t.Context(), "t")
		if err != nil || r.State != task.Succeeded {
			t.Fatalf("%+v, %v", r, err)
		}
		if took := time.Since(began); took > 7*time.Second {
			t.Errorf("it took %v, want about 5s", took)
		}
	})
}

func TestRun_CleanStop_HandsOverWithinABeat(t *testing.T) {
	pair(t, func(t *testing.T, a, b *balancer) {
		a.enqueue(t, "t")
		b.attach(t, "w").work()
		a.end()
		if err := a.c.Release(t.Context()); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		r, err := b.WaitTask(t.Context(), "t")
		if err != nil || r.State != task.Succeeded || time.Since(began) > 2*time.Second {
			t.Errorf("%+v, %v after %v", r, err, time.Since(began))
		}
	})
}

// A balancer that could not beat for too long finds its tasks adopted, and must end. What
// it tries to write meanwhile has no effect.
func TestRun_CutOffForTooLong_IsFenced(t *testing.T) {
	pair(t, func(t *testing.T, a, b *balancer) {
		a.enqueue(t, "t")
		old := a.attach(t, "w")
		assigned := <-old.assigned
		time.Sleep(20 * time.Second)
		a.store.cut.Store(true)
		time.Sleep(14 * time.Second)
		if b.Holds("t") {
			t.Fatal("the task is adopted before the lease has ended")
		}
		time.Sleep(3 * time.Second)
		if !b.Holds("t") {
			t.Fatal("the task is not adopted")
		}
		old.answer(assigned, "late")
		a.store.cut.Store(false)
		a.ended.Wait()
		if a.err != task.ErrFenced {
			t.Errorf("Run returned %v, want %v", a.err, task.ErrFenced)
		}
		synctest.Wait()
		if r, err := b.Task(t.Context(), "t"); err != nil || r.State != task.Running {
			t.Errorf("after the writes of the old holder: %+v, %v", r, err)
		}
		b.attach(t, "w2").work()
		if r, err := b.WaitTask(t.Context(), "t"); err != nil || string(r.Outcome.Result) != "done" {
			t.Errorf("%+v, %v", r, err)
		}
	})
}

// The answer to an Adopt is lost, so only the next beat shows that it took effect.
func TestRun_AnswerToAnAdoptionIsLost_TasksAreLoaded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := memory.New()
		b := startBalancer(t, s, Options{})
		other := s.Share()
		d, err := dispatch.Open(dispatch.Options{Store: other})
		if err != nil {
			t.Fatal(err)
		}
		batch := []dispatch.Enqueuing{{Task: durable("t")}}
		d.Enqueue(t.Context(), batch)
		d.Close()
		all, err := other.Beat(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if adopted, err := s.Adopt(context.Background(), all[1]); !adopted || err != nil {
			t.Fatal(adopted, err)
		}
		time.Sleep(3 * time.Second)
		if !b.Holds("t") {
			t.Error("the task is not loaded")
		}
	})
}

// A write took effect although it failed, and no beat has succeeded yet.
func TestReload_BeforeTheFirstBeat_LoadsTheTasksAfterIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := memory.New()
		b := startBalancer(t, s, Options{}, func(c *Cluster) { c.store.(*sharedStore).mute.Store(true) })
		r := task.Record{Task: durable("t"), State: task.Queued}
		if verdicts, err := s.Write(t.Context(), []task.Change{{Record: &r, New: true}}); verdicts != nil || err != nil {
			t.Fatal(verdicts, err)
		}
		b.c.Reload()
		time.Sleep(time.Second)
		b.store.mute.Store(false)
		time.Sleep(3 * time.Second)
		if !b.Holds("t") {
			t.Error("the task is not loaded")
		}
	})
}

func TestNodes_SeveralBalancers_AreListed(t *testing.T) {
	pair(t, func(t *testing.T, a, b *balancer) {
		a.enqueue(t, "t1", "t2")
		time.Sleep(20 * time.Second)
		nodes := b.c.Nodes()
		if len(nodes) != 2 || nodes[0].Name != "balancer-1" || nodes[0].Tasks != 2 || nodes[0].Self || !nodes[1].Self ||
			nodes[0].LastBeat > 2*time.Second || !nodes[0].Connected {
			t.Errorf("%+v", nodes)
		}
		a.kill()
		time.Sleep(10 * time.Second)
		if nodes = b.c.Nodes(); len(nodes) != 1 || len(nodes[0].Journals) != 2 || nodes[0].Tasks != 2 {
			t.Errorf("after the adoption: %+v", nodes)
		}
	})
}

func TestNodes_BalancerHasStopped_ItsJournalHasNoName(t *testing.T) {
	pair(t, func(t *testing.T, a, b *balancer) {
		a.enqueue(t, "t")
		a.end()
		if err := a.c.Release(t.Context()); err != nil {
			t.Fatal(err)
		}
		for !b.Holds("t") {
			time.Sleep(100 * time.Millisecond)
		}
		if nodes := b.c.Nodes(); len(nodes) != 2 || nodes[0].Name != "" || nodes[0].Address != "" || nodes[0].LastBeat >= 0 {
			t.Errorf("%+v, want a journal without a balancer, as of the last beat", nodes)
		}
		if l := b.c.Load(t.Context(), "", 1); l.Totals.Queued != 1 || l.Missing != nil {
			t.Errorf("the numbers of all: %+v", l)
		}
	})
}

// outcomes counts the outcomes of submitted tasks.
type outcomes chan dispatch.Finished

func (o outcomes) Done(done []dispatch.Finished) {
	for _, f := range done {
		o <- f
	}
}

// Submitted tasks are as fast as without a shared store, because they do not use it.
func TestSubmit_SharedStore_IsNotUsed(t *testing.T) {
	pair(t, func(t *testing.T, a, _ *balancer) {
		a.attach(t, "w").work()
		synctest.Wait()
		before := a.store.queries.Load() + a.store.others.Load()
		done := make(outcomes, 100)
		for i := range cap(done) {
			tk := task.Task{ID: fmt.Sprint("t", i), OwnID: i%2 == 0, Function: "f", Deadline: time.Now().Add(time.Minute), MaxAttempts: 1}
			a.Submit(done, []dispatch.Submission{{Task: tk}})
		}
		for range cap(done) {
			if f := <-done; f.Outcome.State != task.Succeeded {
				t.Errorf("%+v", f)
			}
		}
		if n := a.store.queries.Load() + a.store.others.Load() - before; n > 0 {
			t.Errorf("the store was called %d times", n)
		}
	})
}

// The clock of the balancer that accepted a task was an hour ahead or behind.
func TestRun_ClocksDiffer_AdoptedTaskRunsAtOnce(t *testing.T) {
	for _, by := range []time.Duration{-time.Hour, time.Hour} {
		pair(t, func(t *testing.T, a, b *balancer) {
			a.enqueue(t, "t")
			r, err := a.store.Get(t.Context(), "t")
			if err != nil {
				t.Fatal(err)
			}
			r.Enqueued, r.Due, r.Task.Deadline = r.Enqueued.Add(by), r.Due.Add(by), r.Task.Deadline.Add(by+time.Hour)
			if _, err := a.store.Write(t.Context(), []task.Change{{Record: r, Was: task.Queued}}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(20 * time.Second)
			a.kill()
			b.attach(t, "w").work()
			began := time.Now()
			if r, err := b.WaitTask(t.Context(), "t"); err != nil || r.State != task.Succeeded || time.Since(began) > 7*time.Second {
				t.Errorf("by %v: %+v, %v after %v", by, r, err, time.Since(began))
			}
		})
	}
}

// Its queued tasks would wait until it has ended, which may take as long as its running
// ones.
func TestRun_BalancerIsDraining_AdoptsNothing(t *testing.T) {
	pair(t, func(t *testing.T, a, b *balancer) {
		a.enqueue(t, "t")
		w := b.attach(t, "w")
		b.enqueue(t, "running")
		assigned := <-w.assigned
		time.Sleep(20 * time.Second)
		drained := make(chan error)
		go func() { drained <- b.Drain(t.Context()) }()
		a.kill()
		time.Sleep(20 * time.Second)
		if b.Holds("t") {
			t.Error("it has adopted a task")
		}
		w.answer(assigned, "done")
		if err := <-drained; err != nil {
			t.Error(err)
		}
	})
}
