package dispatch

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/store/memory"
	"reparto/internal/store/storetest"
)

func TestEnqueue_JoinsASubmittedTaskOutsideMemory_ItOutlivesItsCaller(t *testing.T) {
	for name, holding := range map[string]func(*testing.T, task.Task) *Dispatcher{
		"cold": func(t *testing.T, tk task.Task) *Dispatcher {
			d := newBacklogStore(memory.New()).open(t)
			enqueueBacklog(t, d, 5*testWindow, nil)
			enqueueGraph(t, d, tk)
			return d
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				submitted := backlogTask("s", "x")
				submitted.Durable.Submitted = true
				d := holding(t, submitted)
				if synctest.Wait(); d.Holds("s") {
					t.Fatal("the task is in memory")
				}
				enqueueGraph(t, d, backlogTask("s", "x"))
				_, _ = d.CancelUnless(t.Context(), "s", Spare{Acknowledged: true})
				if r, err := d.Task(t.Context(), "s"); err != nil || r.State != task.Queued {
					t.Errorf("got %+v, %v; want a queued task", r, err)
				}
			})
		})
	}
}

// whileHidden begins a call while the write of a task with a stored ID is pending.
func whileHidden(t *testing.T, d *Dispatcher, s *storetest.Faulty, repeat task.Task, call func()) {
	time.Sleep(time.Second) // so that the two tasks differ in their age
	gate := s.Gate()
	var calls sync.WaitGroup
	d.accept([]Enqueuing{{Task: repeat}}, nil, nil) // as for a fresh ID, which is not looked up
	synctest.Wait()
	calls.Go(call)
	synctest.Wait()
	close(gate)
	calls.Wait()
	synctest.Wait()
	checkInvariants(t, d)
}

// besideHolder returns a balancer that shares its store with another, which holds the task.
func besideHolder(t *testing.T, held task.Task) (*Dispatcher, *storetest.Faulty) {
	m := memory.New()
	s := storetest.NewFaulty(m.Share())
	d := open(t, Options{Store: s})
	enqueueGraph(t, open(t, Options{Store: m}), held)
	return d, s
}

func TestHiddenTask_OthersWaitForIt_TheyAreNotCancelled(t *testing.T) {
	for _, owner := range []string{"other", ""} {
		synctest.Test(t, func(t *testing.T) {
			d, s := besideHolder(t, dependent("p"))
			enqueueGraph(t, d, childOf(storedAs(t, s, "p", task.Queued), "child"), dependent("next", "p"))
			whileHidden(t, d, s, ownedBy(owner, dependent("p")), func() { d.waits.Recheck([]string{"p"}) })
			storedAs(t, s, "next", task.Scheduled)
			storedAs(t, s, "child", task.Queued)
		})
	}
}

func TestHiddenTask_IsRead_HasItsOwnOwner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		private := ownedBy("ann", dependent("p"))
		private.Payload = []byte("private")
		d, s := besideHolder(t, private)
		whileHidden(t, d, s, ownedBy("bob", dependent("p")), func() {
			if r, err := d.Task(t.Context(), "p"); err != nil {
				t.Error(err)
			} else if r.Owner != "ann" {
				t.Errorf("got a task of %s with the payload %q", r.Owner, r.Payload)
			}
		})
	})
}

func TestHiddenTask_IsColdAndCancelled_Ends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const tasks = 10 * testWindow
		m := memory.New()
		s := storetest.NewFaulty(m)
		o := Options{Store: s, Cold: m}
		o.Balance.Window = testWindow
		d, id := open(t, o), backlogID(tasks-1)
		enqueueBacklog(t, d, tasks, nil)
		whileHidden(t, d, s, dependent(id), func() {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if _, err := d.CancelTask(ctx, id); err != nil {
				t.Error(err)
			}
		})
		storedAs(t, s, id, task.Cancelled)
	})
}

func TestHiddenTask_IsRepeated_IsJoined(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, s := besideHolder(t, dependent("p"))
		whileHidden(t, d, s, ownedBy("bob", dependent("p")), func() {
			if err := tryGraph(t, d, dependent("p"))[0]; err != nil {
				t.Error(err)
			}
		})
	})
}

type countingPeers struct {
	idlePeers
	results atomic.Int64
}

func (p *countingPeers) DeliverResults(_ context.Context, results []LateResult) error {
	p.results.Add(int64(len(results)))
	return nil
}

func TestHiddenTask_ItsResultArrives_IsPassedOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, s := besideHolder(t, dependent("p"))
		peers := &countingPeers{}
		d := open(t, Options{Store: s, Peers: peers})
		ses, err := d.attach(Registration{WorkerID: "w", Slots: 1, Functions: []string{"p"}, Running: []Claim{{TaskID: "p", Attempt: 1, Token: 7}}})
		if err != nil {
			t.Fatal(err)
		}
		whileHidden(t, d, s, dependent("p"), func() {
			r := Result{TaskID: "p", Attempt: 1, Token: 7}
			ses.Results([]Result{r})
			d.LateResults(t.Context(), []LateResult{{Result: r}})
		})
		if n := peers.results.Load(); n != 2 {
			t.Errorf("%d results of 2 were passed on", n)
		}
	})
}
