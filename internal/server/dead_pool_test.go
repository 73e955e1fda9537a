package server

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"reparto/client"
	"reparto/internal/engine/problem"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

// visit connects a worker for the function f, and returns the function that stops it.
func (b *linked) visit(id string) (leave func()) {
	stop := testkit.Background(b.t, func(ctx context.Context) error {
		return worker.Run(ctx, b.conn, worker.Handlers{"f": doneAfter(0)}, worker.Options{ID: id, DrainTimeout: time.Second})
	})
	time.Sleep(time.Second)
	return func() { _ = stop() }
}

// beRefused makes n calls of f, and of names that no worker has offered, a second apart.
func (b *linked) beRefused(n int) {
	b.t.Helper()
	for i := range n {
		for _, function := range []string{"f", fmt.Sprint("made-up-", i)} {
			if _, err := b.Submit(b.t.Context(), client.Task{Function: function, FailFast: true}); err == nil {
				b.t.Fatal("a call has succeeded")
			}
		}
		time.Sleep(time.Second)
	}
}

// restartable returns a function that starts a balancer, each time on the same store.
func (s *site) restartable() (start func() *observed) {
	store := memory.New()
	return func() *observed {
		return s.observed(Options{Cluster: Cluster{Store: sharedMemory{store.Share()}}})
	}
}

func TestDeadPool_BalancerRestarts_ProblemStaysAndNamesTheLastWorker(t *testing.T) {
	for _, pause := range []time.Duration{100 * time.Millisecond, time.Minute} { // between the pool's end and the stop
		simulate(t, func(t *testing.T, at *site) {
			start := at.restartable()
			b := start()
			leaveLast, leaveFirst := b.visit("last"), b.visit("first")
			leaveFirst()
			leaveLast()
			left := time.Now()
			time.Sleep(pause)
			_ = b.stop()

			b = start()
			time.Sleep(time.Hour)
			b.wantListed()
			b.beRefused(20)

			want := fmt.Sprintf("so its calls are lost; the worker last left last, %v ago", time.Since(left).Round(time.Second))
			wantTexts(t, b.wantListed(problem.Unserved)[0].GetProblem(), want)
			wantTexts(t, b.log.String(), "function=f last_worker=last left_ago=")
			time.Sleep(10 * time.Second) // the console samples the counters
			wantTexts(t, b.page("/console/function?name=f", "en"), "the worker last left last", "Calls refused in the last hour 20")
			wantTexts(t, b.page("/console/function?name=f", "es"), "el último trabajador en irse fue last, hace")
			b.visit("new")
			b.wantListed()
		})
	}
}

func TestDeadPool_WorkerDiesWhileTheBalancerIsDown_FirstRefusalIsAProblemThatNamesNoEarlierWorker(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		start := at.restartable()
		b := start()
		b.visit("earlier")()
		time.Sleep(time.Minute)
		leave := b.visit("later")
		time.Sleep(time.Minute)
		_ = b.stop()
		leave()

		b = start()
		time.Sleep(time.Millisecond) // it reads the roster while it already serves
		b.beRefused(1)

		if said := b.wantListed(problem.Unserved)[0].GetProblem(); strings.Contains(said, "earlier") {
			t.Errorf("the problem is %q", said)
		}
	})
}

func TestDeadPool_LastWorkerLeftAnotherBalancer_IsNamed(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		a, b := at.pair(Options{})
		leaveA, leaveB := a.visit("at-a"), b.visit("at-b")
		leaveA()
		time.Sleep(time.Minute)
		leaveB()

		a.beRefused(20)

		wantTexts(t, a.wantListed(problem.Unserved)[0].GetProblem(), "the worker at-b left last")
	})
}

func TestDeadPool_JobsWait_ProblemNamesTheLastWorker(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.observed(Options{})
		b.visit("w")()
		b.enqueueJob(client.DurableTask{Function: "f"})
		time.Sleep(time.Minute)

		wantTexts(t, b.wantListed(problem.NoWorker)[0].GetProblem(), "the worker w left last, 1m0s ago")
	})
}
