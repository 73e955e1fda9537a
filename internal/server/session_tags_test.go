package server

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"reparto/client"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/problem"
	"reparto/internal/test/testkit"
	"reparto/internal/wire/forward"
	"reparto/worker"
)

const sessionFunction = "/http/app"

// taggedServer is a forwarding worker. It answers with its ID, after the duration in the request's payload.
type taggedServer struct {
	forward.Readiness
	leave func()
}

func (b *linked) forwardAs(id string, slots int) *taggedServer {
	s := new(taggedServer)
	answer := func(ctx context.Context, t worker.Task) ([]byte, error) {
		takes, err := time.ParseDuration(string(t.Payload))
		if err != nil {
			return nil, err
		}
		select {
		case <-time.After(takes):
			return []byte(id), nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	stop := testkit.Background(b.t, func(ctx context.Context) error {
		ctx = forward.WithReadiness(forward.AsForwarder(ctx), &s.Readiness)
		o := worker.Options{ID: id, Slots: slots, DrainTimeout: time.Minute}
		return worker.Run(ctx, b.conn, worker.Handlers{sessionFunction: answer}, o)
	})
	s.leave = func() { _ = stop() }
	time.Sleep(time.Second) // it registers, and other balancers hear of that
	return s
}

// sessionRequest is a request for a taggedServer.
type sessionRequest struct {
	of      string // the ID of the worker that has its session; empty: it has none
	method  string // default: POST
	takes   time.Duration
	timeout time.Duration // default: an hour
}

// ask begins a request. The result waits for the ID of the worker that has answered, or for the text of the error.
func (b *linked) ask(r sessionRequest) (answer func() string) {
	request := forward.Request{Method: cmp.Or(r.method, "POST")}
	if r.of != "" {
		request.Tag = forward.TagOf(r.of)
	}
	metadata, err := request.Encode(nil)
	if err != nil {
		b.t.Fatal(err)
	}
	done := make(chan string, 1)
	go func() {
		out, err := b.Stream(b.t.Context(), client.Task{
			Function: sessionFunction, Metadata: metadata, Payload: []byte(r.takes.String()),
			Timeout: cmp.Or(r.timeout, time.Hour),
		}).Result()
		if err != nil {
			out.Result = []byte(err.Error())
		}
		done <- string(out.Result)
	}()
	synctest.Wait()
	return func() string { return <-done }
}

// wantAnswer waits for an answer, which must be want and take at most the given time from now.
func wantAnswer(t *testing.T, answer func() string, want string, within time.Duration) {
	t.Helper()
	began := time.Now()
	if got, took := answer(), time.Since(began); !strings.Contains(got, want) || took > within {
		t.Errorf("the answer is %q after %v; want %q within %v", got, took, want, within)
	}
}

// bothWays runs a test with one balancer, and with a link between the callers' balancer and that of the worker "own".
// The worker "other" is always at the callers' balancer.
func bothWays(t *testing.T, test func(t *testing.T, callers, workers *linked)) {
	t.Run("one balancer", func(t *testing.T) {
		simulate(t, func(t *testing.T, at *site) {
			b := at.balancer("a", Options{})
			b.forwardAs("other", 1)
			test(t, b, b)
		})
	})
	t.Run("over the link", func(t *testing.T) {
		simulate(t, func(t *testing.T, at *site) {
			a, b := at.linked("a", Options{}), at.linked("b", Options{})
			a.forwardAs("other", 1)
			test(t, a, b)
		})
	})
}

func TestSessionTag_KeyOfTheCore_IsThatOfTheBorder(t *testing.T) {
	if tag := forward.TagOf("w"); forward.TagIn(map[string]string{task.WorkerTagKey: tag}) != tag {
		t.Errorf("%s is not the key of a request's tag", task.WorkerTagKey)
	}
}

func TestSessionTag_WorkerIsBusy_OnlyItsRequestsWait(t *testing.T) {
	bothWays(t, func(t *testing.T, callers, workers *linked) {
		workers.forwardAs("own", 1)
		long := callers.ask(sessionRequest{of: "own", takes: time.Minute})
		waiting := callers.ask(sessionRequest{of: "own"})
		for _, of := range []string{"", "other", "made-up"} {
			wantAnswer(t, callers.ask(sessionRequest{of: of}), "other", time.Second)
		}
		wantAnswer(t, long, "own", time.Minute)
		wantAnswer(t, waiting, "own", time.Second)
	})
}

func TestSessionTag_WorkerHasPaused_RequestsWaitForIt(t *testing.T) {
	bothWays(t, func(t *testing.T, callers, workers *linked) {
		own := workers.forwardAs("own", 1)
		own.SetPaused(true)
		time.Sleep(time.Minute)
		waiting := callers.ask(sessionRequest{of: "own"})
		time.Sleep(time.Minute)
		own.SetPaused(false)
		wantAnswer(t, waiting, "own", time.Second)
	})
}

func TestSessionTag_WorkerDrainsAndRestarts_KeepsItsSessions(t *testing.T) {
	bothWays(t, func(t *testing.T, callers, workers *linked) {
		own := workers.forwardAs("own", 2)
		last := callers.ask(sessionRequest{of: "own", takes: 30 * time.Second})
		var leaving sync.WaitGroup
		leaving.Go(own.leave)
		time.Sleep(10 * time.Second)
		duringDrain := callers.ask(sessionRequest{of: "own"})
		wantAnswer(t, last, "own", 30*time.Second)
		leaving.Wait()
		time.Sleep(3 * time.Second)
		duringRestart := callers.ask(sessionRequest{of: "own"})
		workers.forwardAs("own", 2)
		wantAnswer(t, duringDrain, "own", time.Second)
		wantAnswer(t, duringRestart, "own", time.Second)
	})
}

func TestSessionTag_WorkerIsGone_AnyServerAnswers(t *testing.T) {
	bothWays(t, func(t *testing.T, callers, workers *linked) {
		workers.forwardAs("own", 1).leave()
		wantAnswer(t, callers.ask(sessionRequest{of: "own"}), "other", 7*time.Second)
		wantAnswer(t, callers.ask(sessionRequest{of: "own"}), "other", time.Second)
	})
}

func TestSessionTag_BalancerHasJustStarted_WaitsForTheWorker(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.balancer("a", Options{Dispatch: dispatch.Options{WorkerWait: 11 * time.Second}})
		b.forwardAs("other", 1)
		early := b.ask(sessionRequest{of: "own"})
		time.Sleep(8 * time.Second)
		b.forwardAs("own", 1)
		wantAnswer(t, early, "own", time.Second)
	})
}

func TestSessionTag_PeerHasItsOwnBacklog_TheRequestGetsASlotOfItsWorker(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		a, b := at.linked("a", Options{}), at.linked("b", Options{})
		for i := range 3 {
			b.forwardAs(fmt.Sprint("w", i), 1)
		}
		var backlog []func() string
		for range 6 {
			backlog = append(backlog, b.ask(sessionRequest{takes: time.Second}))
		}
		time.Sleep(100 * time.Millisecond)
		first, second := a.ask(sessionRequest{of: "w2"}), a.ask(sessionRequest{of: "w1"})
		time.Sleep(100 * time.Millisecond)
		for range 60 {
			backlog = append(backlog, b.ask(sessionRequest{takes: time.Second}))
		}
		wantAnswer(t, first, "w2", 4*time.Second)
		wantAnswer(t, second, "w1", 2*time.Second)
		for _, answer := range backlog {
			wantAnswer(t, answer, "w", 3*time.Second)
		}
	})
}

func TestProblems_OpenRequestsHoldOneWorker_NamesTheCure(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.observed(Options{})
		b.forwardAs("idle", 4)
		b.forwardAs("mcp", 2)
		events := b.ask(sessionRequest{of: "mcp", method: "GET", takes: time.Minute})
		tool := b.ask(sessionRequest{of: "mcp", takes: time.Minute})
		time.Sleep(20 * time.Second)
		b.wantListed()

		reply := b.ask(sessionRequest{of: "mcp"})
		p := b.wantListed(problem.SlotsHeld)[0]
		wantTexts(t, p.GetProblem()+p.GetRemedy(), "/http/app", "all slots of mcp", "--slots", "needs three")
		for _, answer := range []func() string{events, tool, reply} {
			wantAnswer(t, answer, "mcp", time.Minute)
		}
		b.wantListed()
	})
}

func TestProblems_SessionsWaitForAPausedWorker_NamesThatWorker(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.observed(Options{})
		b.forwardAs("other", 1)
		down := b.forwardAs("down", 1)
		down.SetPaused(true)
		time.Sleep(time.Second)
		waiting := b.ask(sessionRequest{of: "down"})
		time.Sleep(20 * time.Second)
		b.wantListed()
		time.Sleep(25 * time.Second)
		p := b.wantListed(problem.SessionsWait)[0]
		wantTexts(t, p.GetProblem()+p.GetRemedy(), "/http/app", "server of down", "stop its worker")
		down.leave()
		wantAnswer(t, waiting, "other", 7*time.Second)
	})
}
