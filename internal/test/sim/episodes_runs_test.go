package sim

import (
	"fmt"
	"testing"
	"time"

	"reparto/client"
)

func childMove(kind moveKind, name, function string, does script) move {
	child := &story{task: client.DurableTask{Function: function}, script: does}
	child.detached, child.cleanUp = kind == onAbort, kind == onAbort
	return move{Kind: kind, Name: name, children: []*story{child}}
}

// startsOf returns when handlers have begun the children of a name.
func (x *episode) startsOf(parent *story, name string) (starts []moment) {
	x.history.locked(func() {
		for _, a := range attemptsOf(parent.children[name]) {
			starts = append(starts, a.from)
		}
	})
	return starts
}

func TestWorker_Crashes_ItsTasksResumeTogether(t *testing.T) {
	var steps []move
	for i := range 100 {
		steps = append(steps, move{Kind: step, Name: fmt.Sprint("s", i), Takes: 10 * time.Second})
	}
	for name, c := range map[string]struct {
		does    script
		crashes int
	}{"once": {script{Takes: time.Hour}, 1}, "again after progress": {script{Moves: steps}, 3}} {
		t.Run(name, func(t *testing.T) {
			enact(t, 1, plain, func(x *episode) {
				var all []*story
				for i := range 4 {
					all = append(all, x.enqueue(fmt.Sprint("t", i), plain, c.does))
				}
				time.Sleep(20 * time.Second)
				for range c.crashes {
					x.end(x.workers[0], true, 0)
					time.Sleep(time.Minute)
				}
				if gap := x.attempt(all[3], c.crashes).from - x.attempt(all[0], c.crashes).from; gap > time.Second {
					x.t.Errorf("the last resumes %v after the first", gap)
				}
			})
		})
	}
}

func TestRun_StoreLosesASave_BeginsAgain(t *testing.T) {
	linked := func(p *plan) { p.Link, p.Workers[0].Serves = true, 0 }
	slow := func(name string, takes time.Duration) move { return move{Kind: step, Name: name, Takes: takes} }
	for name, lost := range map[string]move{
		"step": slow("lost", 0), "child": childMove(abandon, "lost", plain, script{}),
		"clean-up": childMove(onAbort, "lost", plain, script{}), "nothing": slow("later", 30*time.Second),
	} {
		for _, adopted := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/adopted=", adopted), func(t *testing.T) {
				moves, want := []move{slow("a", 3*time.Second), lost, slow("z", 30*time.Second)}, 2
				if name == "nothing" {
					moves[0].Takes, want = 0, 1
				}
				enactWith(t, 2, plain, linked, func(x *episode) {
					x.enqueue("run", plain, script{Moves: moves})
					x.loseWrites(4*time.Second, 0)
					if adopted {
						x.end(&x.balancers[1].process, true, time.Hour)
					}
					time.Sleep(2 * time.Minute)
					info, err := x.operator.Get(x.ctx, "run")
					if info.State != client.Succeeded || len(info.Attempts) != want {
						x.t.Errorf("%s after the attempts %+v, %v; want %d", info.State, info.Attempts, err, want)
					}
				})
			})
		}
	}
}

// killAfterSaves kills a balancer as soon as a worker has got so many more answers to saves.
func (x *episode) killAfterSaves(b *balancer, answers int) {
	var count strike
	count = func(*balancer, *process) {
		answers--
		if answers > 0 {
			x.aims.waiting[saveAcknowledged] = count // a strike holds the lock
			return
		}
		x.end(&b.process, true, 0)
	}
	x.aims.await(saveAcknowledged, count)
}

// A receive that finds no signal saves nothing. checkLossOfSavesIsReal judges what follows.
func TestRun_BalancerCrashesRightAfterAnAnswer_LosesNoSave(t *testing.T) {
	moves := []move{
		{Kind: step, Name: "first"}, {Kind: receive, Name: "nothing", Takes: 5 * time.Second}, {Kind: step, Name: "last"},
	}
	linked := func(p *plan) { p.Link, p.Workers[0].Serves = true, 0 }
	for answers := 1; answers <= 6; answers++ {
		t.Run(fmt.Sprint("answer ", answers), func(t *testing.T) {
			enactWith(t, 2, plain, linked, func(x *episode) {
				holder := x.balancers[1]
				holder.store.lag.Store(int64(100 * time.Millisecond))
				x.killAfterSaves(holder, answers)
				x.enqueue("run", plain, script{Moves: moves})
				time.Sleep(2 * time.Minute)
				info, err := x.operator.Get(x.ctx, "run")
				if info.State != client.Succeeded {
					x.t.Errorf("%s after the attempts %+v, %v", info.State, info.Attempts, err)
				}
			})
		})
	}
}

func TestCleanUp_HandlerOutlastsItsRun_WaitsForIt(t *testing.T) {
	const outlasts = 20 * time.Second
	stubborn := script{Takes: time.Hour, Outlasts: outlasts}
	cancel := func(x *episode) { x.must(x.caller.CancelTask(x.ctx, "run")) }
	purge := func(x *episode) {
		x.must(x.caller.CancelTasks(x.ctx, client.Filter{IDPrefix: new("run")}, client.BulkOptions{}))
		time.Sleep(time.Second / 2)
		x.must(x.caller.DeleteTasks(x.ctx, client.Filter{IDPrefix: new("run")}, client.BulkOptions{}))
	}
	crash := func(x *episode) { cancel(x); time.Sleep(time.Second / 2); x.end(&x.home.process, true, 0) }
	loseWorker := func(x *episode) { cancel(x); x.end(x.workers[0], true, time.Second) }
	for name, c := range map[string]struct {
		balancers int
		does      script
		end       func(*episode)
		want      time.Duration
	}{
		"cancel":       {1, stubborn, cancel, outlasts},
		"another home": {2, stubborn, cancel, outlasts},
		"bulk":         {2, stubborn, purge, outlasts},
		"expiry":       {1, stubborn, func(*episode) { time.Sleep(9 * time.Second) }, outlasts},
		"crash":        {1, stubborn, crash, outlasts},
		"lost worker":  {1, stubborn, loseWorker, 20 * time.Second}, // the claim window
		"for ever":     {1, script{Takes: time.Hour, Outlasts: 2 * cleanUpPatience}, cancel, cleanUpPatience},
		"child":        {2, script{Moves: []move{childMove(callChild, "book", plain, stubborn)}}, cancel, outlasts},
	} {
		t.Run(name, func(t *testing.T) {
			enact(t, c.balancers, strict, func(x *episode) {
				c.does.Moves = append([]move{childMove(onAbort, "undo", strict, script{})}, c.does.Moves...)
				run := x.story("run", plain, c.does)
				run.task.TTL = 10 * time.Second
				x.caller.enqueue(run)
				time.Sleep(time.Second)
				ended := x.history.during(func() { c.end(x) }).to
				time.Sleep(c.want + 5*time.Second)
				if starts := x.startsOf(run, "undo"); len(starts) != 1 || starts[0] < ended+c.want-time.Second {
					x.t.Errorf("the run has ended at %v, and its clean-up has begun at %v", ended, starts)
				}
			})
		})
	}
}

func TestCleanUp_RunIsCancelledWhileItRegistersAndRetried_RunsOnceAfterTheFailure(t *testing.T) {
	for _, pause := range []time.Duration{5 * time.Second, 0} {
		enactWith(t, 2, plain, func(p *plan) { p.StoreLatency = 20 * time.Millisecond }, func(x *episode) {
			undo := childMove(onAbort, "undo", plain, script{})
			moves := []move{{Kind: step, Name: "a", Takes: 3 * time.Second}, undo}
			run := x.enqueue("run", plain, script{Moves: moves, Takes: time.Hour})
			storing := make(chan struct{})
			x.aims.await(beforeNewTask, func(*balancer, *process) { close(storing) })
			<-storing
			x.must(x.caller.CancelTask(x.ctx, "run"))
			time.Sleep(pause)
			x.retry(run) // which is refused if the clean-up has got its name
			time.Sleep(5 * time.Second)
			ended := x.history.during(func() { x.must(x.caller.CancelTask(x.ctx, "run")) }).from
			time.Sleep(5 * time.Second)
			if starts := x.startsOf(run, "undo"); len(starts) != 1 || starts[0] < ended {
				x.history.locked(func() { x.t.Errorf("the clean-up has begun at %v: %s", starts, x.history.tell(run)) })
			}
		})
	}
}
