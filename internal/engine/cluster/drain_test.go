package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
)

// longDrain has two balancers. The first is the home of f, whose tasks run in a strict order.
type longDrain struct {
	t           *testing.T
	home, other *balancer
	old         *worker // of f, at home
}

func withLongDrain(t *testing.T, test func(*longDrain)) {
	synctest.Test(t, func(t *testing.T) {
		s := memory.New()
		var small dispatch.Options
		small.Balance.MaxWarmTasks = 16
		d := &longDrain{t: t, home: startBalancerWith(t, s, Options{}, small), other: startBalancer(t, s.Share(), Options{})}
		time.Sleep(3 * time.Second) // a beat, so that they know each other
		d.old = d.home.attach(t, "old")
		d.other.limit(t, task.FunctionLimits{KeyOrder: task.StrictOrder})
		test(d)
	})
}

// begin makes home drain until the test ends, for a task of another function.
func (d *longDrain) begin() {
	ses, err := d.home.Attach(dispatch.Registration{WorkerID: "slow", Slots: 1, Functions: []string{"long"}})
	if err != nil {
		d.t.Fatal(err)
	}
	long := durable("long")
	long.Function = "long"
	if b := d.home.try(d.t, long); b.Err != nil {
		d.t.Fatal(b.Err)
	}
	ctx, end := context.WithCancel(d.t.Context())
	var running sync.WaitGroup
	d.t.Cleanup(func() { end(); running.Wait() })
	running.Go(func() {
		if err := d.home.Drain(ctx); err == nil {
			d.t.Error("the drain has not waited for the long task")
		}
	})
	running.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(time.Second) {
			ses.Heard()
		}
	})
}

// enqueue enqueues tasks of one key.
func (d *longDrain) enqueue(from, to int) {
	for i := from; i < to; i++ {
		next := durable(fmt.Sprint("t", i))
		next.Key = "k"
		if b := d.other.try(d.t, next); b.Err != nil {
			d.t.Fatalf("task %d: %v", i, b.Err)
		}
	}
}

// wantInOrder runs tasks at the other balancer.
func (d *longDrain) wantInOrder(w *worker, from, to int) {
	for i := from; i < to; i++ {
		a := w.only(d.t)
		if want := fmt.Sprint("t", i); a.TaskID != want {
			d.t.Fatalf("%s starts, want %s", a.TaskID, want)
		}
		w.answer(a, "done")
	}
}

func TestDrain_HomeHasARunningTask_MovesWithItsBacklogOnceThatHasEnded(t *testing.T) {
	withLongDrain(t, func(d *longDrain) {
		const tasks = 60
		d.enqueue(0, tasks)
		first, next := d.old.only(d.t), d.other.attach(d.t, "next")
		if d.home.Info().Cold == 0 {
			d.t.Fatal("no task is cold")
		}
		waited := make(chan *task.Record, 1)
		go func() {
			r, _ := d.home.WaitTask(d.t.Context(), "t1")
			waited <- r
		}()
		d.begin()
		time.Sleep(5 * time.Second)
		if len(next.assigned) > 0 || !d.home.Homes()["f"].Here {
			d.t.Fatal("the home has moved while its task runs")
		}

		d.old.answer(first, "done")
		time.Sleep(time.Second)
		d.enqueue(tasks, tasks+1)
		d.wantInOrder(next, 1, tasks+1)
		if r := <-waited; r == nil || r.State != task.Succeeded {
			d.t.Errorf("the wait at the stopping balancer has ended with %+v", r)
		}
		if info := d.home.Info(); info.Queued+info.Scheduled+info.Cold > 0 || d.home.Check() != nil {
			d.t.Errorf("the stopping balancer still has %+v: %v", info.Counts, d.home.Check())
		}
	})
}

func TestDrain_AnswerToTheMoveIsLost_HomeTakesNoTaskAndMovesOnce(t *testing.T) {
	withLongDrain(t, func(d *longDrain) {
		d.begin()
		synctest.Wait()
		d.enqueue(0, 2)
		d.home.store.unsureMove.Store(true)
		time.Sleep(handOverPause + time.Millisecond)
		late := durable("t2")
		late.Key = "k"
		if b := d.home.try(d.t, late); !errors.Is(b.Err, dispatch.ErrDraining) {
			d.t.Errorf("a task at the stopping balancer: %v", b.Err)
		}
		d.enqueue(2, 3)
		d.home.store.unsureMove.Store(false)
		time.Sleep(time.Second)
		if d.home.Holds("t0") {
			d.t.Error("the stopping balancer still has a task")
		}
		d.wantInOrder(d.other.attach(d.t, "next"), 0, 3)
	})
}

func TestDrain_CancelForTheEarlierJournal_FollowsTheTask(t *testing.T) {
	withLongDrain(t, func(d *longDrain) {
		d.begin()
		synctest.Wait()
		d.enqueue(0, 1)
		time.Sleep(time.Second)
		if err := d.home.c.cancelForPeer(d.t.Context(), 0, &message{ID: "t0"}); err != nil {
			d.t.Fatal(err)
		}
		if r := d.other.record(d.t, "t0"); r.State != task.Cancelled {
			d.t.Errorf("the task is %v", r.State)
		}
	})
}
