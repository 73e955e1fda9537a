package cluster

import (
	"context"
	"errors"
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

var oneAtATime = task.FunctionLimits{Scope: task.ScopeCluster, MaxRunning: 1}

// homed starts two balancers. The first is the home of the function f, since it has a worker for it.
func homed(t *testing.T, l task.FunctionLimits, test func(t *testing.T, home, other *balancer, w *worker)) {
	t.Helper()
	pair(t, func(t *testing.T, a, b *balancer) {
		time.Sleep(3 * time.Second) // a beat, so that they know each other
		w := a.attach(t, "w")
		b.limit(t, l)
		if !a.Homes()["f"].Here || b.Homes()["f"].Journal != a.c.ownJournal() {
			t.Fatalf("the homes are %+v and %+v, want the balancer with the worker", a.Homes(), b.Homes())
		}
		test(t, a, b, w)
	})
}

func (b *balancer) limit(t *testing.T, l task.FunctionLimits) {
	t.Helper()
	if err := b.SetFunctionLimits(t.Context(), "f", l); err != nil {
		t.Fatal(err)
	}
}

// try enqueues one task and returns its results.
func (b *balancer) try(t *testing.T, one task.Task) dispatch.Enqueuing {
	t.Helper()
	batch := []dispatch.Enqueuing{{Task: one}}
	b.Enqueue(t.Context(), batch)
	return batch[0]
}

func (b *balancer) record(t *testing.T, id string) *task.Record {
	t.Helper()
	synctest.Wait()
	r, err := b.Task(t.Context(), id)
	if err != nil {
		t.Fatalf("task %s: %v", id, err)
	}
	return r
}

// only returns the one assignment that the worker has not taken yet.
func (w *worker) only(t *testing.T) dispatch.Assignment {
	t.Helper()
	synctest.Wait()
	if n := len(w.assigned); n != 1 {
		t.Fatalf("the worker has %d new assignments, want 1", n)
	}
	return <-w.assigned
}

func TestHome_TasksAtBothBalancers_ShareTheLimit(t *testing.T) {
	homed(t, oneAtATime, func(t *testing.T, home, other *balancer, w *worker) {
		idle := other.attach(t, "idle")
		other.enqueue(t, "t1")
		home.enqueue(t, "t2")
		other.enqueue(t, "t3")
		for _, id := range []string{"t1", "t2", "t3"} {
			a := w.only(t)
			if a.TaskID != id || string(a.Payload) != "x" {
				t.Fatalf("%+v, want %s", a, id)
			}
			w.answer(a, "")
		}
		if len(idle.assigned) > 0 {
			t.Error("the other balancer has assigned a task")
		}
	})
}

func TestHome_MixedBatch_AnswersForEachTask(t *testing.T) {
	homed(t, task.FunctionLimits{Scope: task.ScopeCluster, MaxRunning: 3, OnLimit: task.Refuse}, func(t *testing.T, home, other *balancer, _ *worker) {
		home.enqueue(t, "repeated", "taken")
		plain, taken, nameless := durable("plain"), durable("taken"), durable("")
		plain.Function, taken.Owner, nameless.OwnID = "g", "another", false
		batch := []dispatch.Enqueuing{{Task: durable("repeated")}, {Task: plain}, {Task: taken}, {Task: nameless}, {Task: durable("over")}}
		other.Enqueue(t.Context(), batch)
		if b := batch[0]; b.Err != nil || !b.Existed || b.State != task.Running {
			t.Errorf("a repeat: %+v", b)
		}
		if batch[1].Err != nil || !other.Holds("plain") {
			t.Errorf("a task of another function: %v, want it where it arrived", batch[1].Err)
		}
		if !errors.Is(batch[2].Err, dispatch.ErrIDConflict) {
			t.Errorf("the ID of another task: %v", batch[2].Err)
		}
		if b := batch[3]; b.Err != nil || b.Existed || !home.Holds(b.Task.ID) {
			t.Errorf("a task without an ID: %+v", b)
		}
		if over, ok := errors.AsType[*dispatch.LimitError](batch[4].Err); !ok || !strings.Contains(over.Message, "at a time, 3") {
			t.Errorf("a task over the limit: %v", batch[4].Err)
		}
	})
}

// countingMail counts the messages that a balancer sends, and can deliver each twice.
type countingMail struct {
	Store
	twice bool
	delay time.Duration

	mu   sync.Mutex
	sent int
}

func (m *countingMail) Send(ctx context.Context, messages []task.Message) error {
	time.Sleep(m.delay)
	m.mu.Lock()
	m.sent += len(messages)
	m.mu.Unlock()
	if m.twice {
		messages = append(messages, messages...)
	}
	return m.Store.Send(ctx, messages)
}

func (m *countingMail) count() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.sent
}

func sendingBy(t *testing.T, mail *countingMail) (home, other *balancer) {
	t.Helper()
	s := memory.New()
	home = startBalancer(t, s, Options{})
	home.limit(t, oneAtATime)
	return home, startBalancer(t, s.Share(), Options{}, func(c *Cluster) { mail.Store, c.store = c.store, mail })
}

func TestHome_MessageArrivesTwice_StoresOneTask(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		home, other := sendingBy(t, &countingMail{twice: true})
		nameless := durable("")
		nameless.OwnID = false
		b := other.try(t, nameless)
		synctest.Wait()
		if queued := home.Info().Queued; b.Err != nil || b.Existed || queued != 1 {
			t.Errorf("%+v, and %d tasks are queued", b, queued)
		}
	})
}

func TestHome_ManyCalls_ShareMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mail := &countingMail{delay: time.Millisecond}
		home, other := sendingBy(t, mail)
		time.Sleep(time.Second)
		before := mail.count()
		var calls sync.WaitGroup
		for i := range 200 {
			calls.Go(func() { other.try(t, durable(fmt.Sprint(i))) })
		}
		calls.Wait()
		if sent, queued := mail.count()-before, home.Info().Queued; sent > 2 || queued != 200 {
			t.Errorf("%d messages for %d tasks, want at most 2 for 200", sent, queued)
		}
	})
}

func TestHome_CallGetsNoAnswer_ErrorBeginsWithTheCause(t *testing.T) {
	for want, fail := range map[string]func(home, other *balancer){
		"balancer balancer-1 ":           func(home, _ *balancer) { home.hang() },
		"durable tasks can't be written": func(home, other *balancer) { home.hang(); other.store.cut.Store(true) },
	} {
		for name, call := range map[string]func(*testing.T, *balancer, *task.Record) (any, error){
			"enqueue": func(t *testing.T, b *balancer, _ *task.Record) (any, error) { return nil, b.try(t, durable("new")).Err },
			"retry": func(t *testing.T, b *balancer, _ *task.Record) (any, error) {
				return b.RetryTask(t.Context(), "cancelled", dispatch.RetryOptions{})
			},
			"cancel": func(t *testing.T, b *balancer, r *task.Record) (any, error) { return b.CancelTask(t.Context(), r.ID) },
			"hold": func(t *testing.T, b *balancer, r *task.Record) (any, error) {
				return nil, b.FreezeTasks(t.Context(), []task.Record{*r})
			},
		} {
			homed(t, oneAtATime, func(t *testing.T, home, other *balancer, _ *worker) {
				home.enqueue(t, "running", "cancelled")
				if _, err := home.CancelTask(t.Context(), "cancelled"); err != nil {
					t.Fatal(err)
				}
				running := other.record(t, "running")
				fail(home, other)
				_, err := call(t, other, running)
				if e, ok := errors.AsType[*dispatch.StoreError](err); !ok || !strings.HasPrefix(e.Error(), want) {
					t.Errorf("%s: %v; want a StoreError that begins with %q", name, err, want)
				}
			})
		}
	}
}

func TestHome_BalancerHangs_MovesWithItsJournal(t *testing.T) {
	homed(t, oneAtATime, func(t *testing.T, home, other *balancer, w *worker) {
		journal, next := home.c.ownJournal(), other.attach(t, "next")
		home.enqueue(t, "t1")
		running := w.only(t)
		home.hang()
		b := other.try(t, durable("t2"))
		if _, ok := errors.AsType[*dispatch.StoreError](b.Err); !ok || !strings.HasPrefix(b.Err.Error(), "balancer balancer-1 is the home of function f") {
			t.Errorf("before the adoption: %v", b.Err)
		}
		time.Sleep(15 * time.Second)
		if b := other.try(t, durable("t2")); b.Err != nil {
			t.Fatal(b.Err)
		}
		other.enqueue(t, "t3")
		if synctest.Wait(); len(next.assigned) > 0 {
			t.Fatal("a task was assigned while the adopted one may still run")
		}
		next.answer(running, "")
		if a := next.only(t); a.TaskID != "t2" {
			t.Errorf("%s follows, want t2", a.TaskID)
		}
		if r, err := other.store.Get(t.Context(), "t3"); err != nil || r.Journal.ID != journal {
			t.Errorf("%+v, %v, want the task in journal %d", r, err, journal)
		}
	})
}

// The running task is on the last page of the journal.
func TestHome_DuringAnAdoption_AssignsNothing(t *testing.T) {
	homed(t, oneAtATime, func(t *testing.T, home, other *balancer, w *worker) {
		next := other.attach(t, "next")
		home.enqueue(t, "z")
		w.only(t)
		batch := make([]dispatch.Enqueuing, 1500)
		for i := range batch {
			batch[i].Task = durable(fmt.Sprint("a", i))
		}
		home.Enqueue(t.Context(), batch)
		home.kill()
		time.Sleep(20 * time.Second)
		if !other.Holds("z") || len(next.assigned) > 0 {
			t.Errorf("adopted: %v; %d tasks were assigned beside the running one", other.Holds("z"), len(next.assigned))
		}
	})
}

func TestHome_Drains_StoresTasksUntilItHandsOver(t *testing.T) {
	homed(t, oneAtATime, func(t *testing.T, home, other *balancer, w *worker) {
		if err := home.Drain(t.Context()); err != nil {
			t.Fatal(err)
		}
		other.enqueue(t, "t1")
		if synctest.Wait(); !home.Holds("t1") || len(w.assigned) > 0 {
			t.Fatal("the draining home must hold the task, and not assign it")
		}
		home.Close()
		time.AfterFunc(time.Second, func() {
			home.end()
			if err := home.c.Release(t.Context()); err != nil {
				t.Error(err)
			}
		})
		if b := other.try(t, durable("t2")); b.Err != nil || !other.Holds("t1") || !other.Holds("t2") {
			t.Errorf("during the handover: %v", b.Err)
		}
	})
}

// A home deletes a request before it refuses it, so no later holder can answer in its place.
func TestHome_StopsWhileItRefusesATask_StillAnswers(t *testing.T) {
	homed(t, oneAtATime, func(t *testing.T, home, other *balancer, _ *worker) {
		synctest.Wait()
		home.Close()
		home.store.doneReply.Store(int64(100 * time.Millisecond))
		home.leaveAfter(t, 50*time.Millisecond)
		if b := other.try(t, durable("t")); b.Err != nil || !other.Holds("t") {
			t.Errorf("the next home must store the task: %v", b.Err)
		}
	})
}

func TestHome_StopsWhileTheStoreHangs_DoesNotWaitToAnswer(t *testing.T) {
	homed(t, oneAtATime, func(t *testing.T, home, other *balancer, _ *worker) {
		synctest.Wait()
		home.Close()
		home.store.doneReply.Store(int64(time.Hour))
		var asking sync.WaitGroup
		defer asking.Wait()
		asking.Go(func() { other.try(t, durable("t")) })
		synctest.Wait()
		began := time.Now()
		home.end()
		if took := time.Since(began); took > 2*time.Second {
			t.Errorf("the stop took %v", took)
		}
	})
}

func TestHome_RetryAtAnotherBalancer_QueuesItThere(t *testing.T) {
	homed(t, oneAtATime, func(t *testing.T, home, other *balancer, _ *worker) {
		home.enqueue(t, "running", "t")
		if _, err := other.CancelTask(t.Context(), "t"); err != nil {
			t.Fatal(err)
		}
		if r, err := other.RetryTask(t.Context(), "t", dispatch.RetryOptions{}); err != nil || r.State != task.Queued || !home.Holds("t") {
			t.Errorf("%+v, %v, want it queued at the home", r, err)
		}
		if _, err := other.RetryTask(t.Context(), "t", dispatch.RetryOptions{}); !errors.Is(err, dispatch.ErrNotFinished) {
			t.Errorf("again: %v", err)
		}
	})
}

func TestHome_TaskWithASwap_IsStoredWithIt(t *testing.T) {
	homed(t, oneAtATime, func(t *testing.T, home, other *balancer, _ *worker) {
		if err := other.SwapSetting(t.Context(), &task.Swap{Kind: task.Schedule, Name: "s", To: []byte("1")}); err != nil {
			t.Fatal(err)
		}
		for _, id := range []string{"first", "second"} {
			batch := []dispatch.Enqueuing{{Task: durable(id), Swap: &task.Swap{Kind: task.Schedule, Name: "s", From: []byte("1"), To: []byte("2")}}}
			other.Enqueue(t.Context(), batch)
			if stored := id == "first"; home.Holds(id) != stored || errors.Is(batch[0].Err, dispatch.ErrIDConflict) == stored {
				t.Errorf("the %s swap from 1: %v", id, batch[0].Err)
			}
		}
	})
}

// finishWithCallback ends a task at b whose callback is for f, and returns the callback's ID.
func (b *balancer) finishWithCallback(t *testing.T) string {
	t.Helper()
	one := durable("t")
	one.Function, one.Durable.OnFinish = "g", &task.Callback{Function: "f", MaxAttempts: 1, TTL: time.Hour}
	if e := b.try(t, one); e.Err != nil {
		t.Fatal(e.Err)
	}
	r, err := b.CancelTask(t.Context(), "t")
	if err != nil {
		t.Fatal(err)
	}
	return r.OnFinish().TaskID
}

func TestHome_CallbackOfAnotherBalancer_RunsThereInItsTurn(t *testing.T) {
	homed(t, oneAtATime, func(t *testing.T, home, other *balancer, w *worker) {
		idle := other.attach(t, "idle")
		home.enqueue(t, "t1", "t2")
		id := other.finishWithCallback(t)
		if r := other.record(t, id); r.State != task.Queued || r.Unnumbered() || other.Holds(id) || len(idle.assigned) > 0 {
			t.Fatalf("%+v, want it numbered and queued at the home", r)
		}
		for _, want := range []string{"t1", "t2", id} {
			a := w.only(t)
			if a.TaskID != want || want == id && a.Metadata[task.FinishedState] != "CANCELLED" {
				t.Fatalf("%+v, want %s", a, want)
			}
			w.answer(a, "")
		}
	})
}

func TestHome_CallbackForADeadHome_FollowsItsTasks(t *testing.T) {
	homed(t, oneAtATime, func(t *testing.T, home, other *balancer, _ *worker) {
		home.enqueue(t, "z1", "z2")
		home.kill()
		id := other.finishWithCallback(t)
		time.Sleep(20 * time.Second)
		if r, last := other.record(t, id), other.record(t, "z2"); !other.Holds(id) || r.Seq <= last.Seq {
			t.Errorf("the callback has the number %d, and an earlier task %d", r.Seq, last.Seq)
		}
	})
}

// submitter is a dispatch.Waiter.
type submitter chan dispatch.Finished

func (o submitter) Done(all []dispatch.Finished) {
	for _, f := range all {
		o <- f
	}
}

func (b *balancer) submit(t *testing.T, o submitter) dispatch.Submission {
	t.Helper()
	batch := []dispatch.Submission{{Task: task.Task{Function: "f", Deadline: time.Now().Add(time.Minute), MaxAttempts: 1}}}
	if b.Submit(o, batch); batch[0].Err != nil {
		t.Fatal(batch[0].Err)
	}
	synctest.Wait()
	return batch[0]
}

func TestHome_SubmitAtAnotherBalancer_RunsThere(t *testing.T) {
	homed(t, oneAtATime, func(t *testing.T, _, other *balancer, w *worker) {
		first, second := make(submitter, 1), make(submitter, 1)
		other.submit(t, first)
		left := other.submit(t, second)
		other.Abandon(second, left.Ticket)
		if r := other.record(t, left.Task.ID); r.State != task.Cancelled {
			t.Errorf("the task whose client has left is %v", r.State)
		}
		w.answer(w.only(t), "y")
		if f := <-first; f.Err != nil || string(f.Outcome.Result) != "y" || len(second) > 0 {
			t.Errorf("%+v", f)
		}
	})
}

func TestHome_SubmitWhileTheHomeIsDead_WaitsForTheAdoption(t *testing.T) {
	homed(t, oneAtATime, func(t *testing.T, home, other *balancer, _ *worker) {
		other.attach(t, "next").work()
		home.kill()
		o := make(submitter, 1)
		other.submit(t, o)
		f := <-o
		if synctest.Wait(); f.Err != nil || f.Outcome.State != task.Succeeded || other.Functions("", 1)[0].Totals.Succeeded != 1 {
			t.Errorf("%+v, want one run", f)
		}
	})
}

func TestHome_SubmitAtADrainingBalancer_WaitsOnlyIfItRuns(t *testing.T) {
	homed(t, oneAtATime, func(t *testing.T, _, other *balancer, w *worker) {
		running, queued := make(submitter, 1), make(submitter, 1)
		other.submit(t, running)
		id := other.submit(t, queued).Task.ID
		time.AfterFunc(10*time.Second, func() { w.answer(<-w.assigned, "y") })
		if err := other.Drain(t.Context()); err != nil || len(running) == 0 {
			t.Fatalf("the drain has ended with %v and %d outcomes", err, len(running))
		}
		if o := (<-running).Outcome; string(o.Result) != "y" {
			t.Errorf("the running task: %+v", o)
		}
		if o := (<-queued).Outcome; o.Failure.Reason != task.CancelShutdown || o.Attempt != 0 || other.record(t, id).State != task.Cancelled {
			t.Errorf("the queued task: %+v, want it cancelled, so that its client can submit it again", o)
		}
	})
}

func TestHome_TurnedOff_TasksStayWhereTheyArrive(t *testing.T) {
	homed(t, oneAtATime, func(t *testing.T, home, other *balancer, _ *worker) {
		other.enqueue(t, "before")
		other.limit(t, task.FunctionLimits{MaxRunning: 1})
		other.enqueue(t, "after")
		if !home.Holds("before") || !other.Holds("after") || len(home.Homes())+len(other.Homes()) > 0 {
			t.Errorf("the homes are %+v and %+v", home.Homes(), other.Homes())
		}
	})
}

func TestHome_TurnedOn_GoesToTheBalancerWithTasks(t *testing.T) {
	pair(t, func(t *testing.T, a, b *balancer) {
		a.attach(t, "w")
		b.enqueue(t, "t")
		a.limit(t, oneAtATime)
		if !b.Homes()["f"].Here {
			t.Errorf("the homes are %+v and %+v", a.Homes(), b.Homes())
		}
	})
}

func TestHome_LimitsInTheFileOfOneBalancer_BindTheOther(t *testing.T) {
	pair(t, func(t *testing.T, a, b *balancer) {
		a.SetFileLimits(map[string]task.FunctionLimits{"f": oneAtATime})
		a.enqueue(t, "t1") // waits for the claim
		synctest.Wait()
		if b.enqueue(t, "t2"); !a.Holds("t2") {
			t.Error("the task has bypassed its home")
		}
	})
}

func TestHome_JournalIsGone_IsClaimedAgain(t *testing.T) {
	homed(t, oneAtATime, func(t *testing.T, home, other *balancer, w *worker) {
		gone := &task.Swap{Kind: task.Home, Name: "f", From: task.HomeBody(home.c.ownJournal()), To: task.HomeBody(99), Announce: true}
		if err := home.SwapSetting(t.Context(), gone); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		if other.enqueue(t, "t"); other.Homes()["f"].Journal == 99 {
			t.Errorf("the homes are %+v", other.Homes())
		}
	})
}

func TestHome_ItsBalancerHangs_IsAStallUntilTheAdoption(t *testing.T) {
	homed(t, oneAtATime, func(t *testing.T, home, other *balancer, _ *worker) {
		if stalls := other.Info().Stalls; len(stalls) > 0 {
			t.Errorf("stalls while the home runs: %+v", stalls)
		}
		home.hang()
		stalled := false
		for range 30 {
			time.Sleep(time.Second)
			stalled = stalled || len(other.Problems().StallsOf("f")) == 1
		}
		if stalls := other.Info().Stalls; !stalled || len(stalls) > 0 {
			t.Errorf("a stall was reported: %v; after the adoption: %+v", stalled, stalls)
		}
	})
}

func TestHome_RepairAtAnotherBalancer_QueuesItThere(t *testing.T) {
	homed(t, oneAtATime, func(t *testing.T, home, other *balancer, _ *worker) {
		home.enqueue(t, "running", "t")
		if _, err := other.CancelTask(t.Context(), "t"); err != nil {
			t.Fatal(err)
		}
		for _, dry := range []bool{true, false} {
			opt := dispatch.RetryOptions{Retry: task.Retry{From: task.FromEnd}, UnlessOutdated: true, DryRun: dry}
			if r, err := other.RetryTask(t.Context(), "t", opt); err != nil || r.State.Terminal() != dry {
				t.Errorf("with DryRun %t: %+v, %v", dry, r, err)
			}
		}
	})
}
