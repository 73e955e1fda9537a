package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"reparto/client"
	"reparto/client/admin"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/api/auth"
	"reparto/internal/engine/account"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
	"reparto/worker"
)

// answerLines reads a call of StreamCall as lines: each piece, and then "= RESULT", "failed REASON" or the error.
type answerLines struct {
	t      *testing.T
	stream grpc.ServerStreamingClient[pb.StreamCallResponse]
	leave  func()
	lines  []string
	// outcome is set once it has come, and signs counts the empty responses.
	outcome *pb.SubmitResponse
	signs   int
}

func (b *linked) streamCall(t *testing.T, req *pb.SubmitRequest) *answerLines {
	t.Helper()
	ctx, leave := context.WithCancel(t.Context())
	stream, err := pb.NewTaskServiceClient(b.conn).StreamCall(ctx, req)
	if err != nil {
		t.Fatal(err)
	}
	return &answerLines{t: t, stream: stream, leave: leave}
}

func codeWithReason(err error) string {
	text := status.Code(err).String()
	for _, detail := range status.Convert(err).Details() {
		if info, is := detail.(*errdetails.ErrorInfo); is {
			text += " " + info.GetReason()
		}
	}
	return text
}

func (a *answerLines) next() string {
	defer time.AfterFunc(time.Hour, a.leave).Stop()
	for len(a.lines) == 0 {
		m, err := a.stream.Recv()
		if errors.Is(err, io.EOF) {
			return "end"
		}
		if err != nil {
			return codeWithReason(err)
		}
		for _, p := range m.GetPieces() {
			if _, isText := p.GetContent().(*pb.Piece_Text); isText {
				a.lines = append(a.lines, "text "+p.GetText())
			} else {
				a.lines = append(a.lines, string(p.GetData()))
			}
		}
		a.outcome = m.GetOutcome()
		switch {
		case a.outcome.GetFailure() != nil:
			a.lines = append(a.lines, "failed "+a.outcome.GetFailure().GetReason())
		case a.outcome != nil:
			a.lines = append(a.lines, "= "+string(a.outcome.GetResult())+a.outcome.GetText())
		case len(a.lines) == 0:
			a.signs++
		}
	}
	line := a.lines[0]
	a.lines = a.lines[1:]
	return line
}

func (a *answerLines) want(lines ...string) {
	a.t.Helper()
	for _, want := range lines {
		if got := a.next(); got != want {
			a.t.Fatalf("the answer has %.200q; want %.200q", got, want)
		}
	}
}

// streamScene is a call that streams from an Emitter. The caller is at door, and the worker at at.
type streamScene struct {
	*testing.T
	door, at *linked
	w        *testkit.Emitter
	answer   *answerLines
}

func (s *streamScene) begin() {
	s.Helper()
	s.answer = s.door.streamCall(s.T, &pb.SubmitRequest{Function: "f"})
	s.w = testkit.IdleEmitter(s.T, "w")
	s.w.RunID = "run"
	s.w.Connect(s.at.conn)
	if s.w.AwaitTask(); !s.w.Task.GetTakesOutput() {
		s.Fatal("the assignment takes no output")
	}
}

// streaming runs a test in simulated time, with the worker at the caller's balancer and behind a link.
func streaming(t *testing.T, test func(*streamScene)) {
	for _, name := range []string{"direct", "link"} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, at *site) {
				s := &streamScene{T: t, door: at.linked("a", Options{})}
				if s.at = s.door; name == "link" {
					s.at = at.linked("b", Options{})
				}
				s.begin()
				test(s)
			})
		})
	}
}

func passesPieces(s *streamScene) {
	s.w.Send(1, "a", "log line", "50% half")
	s.answer.want("a")
	s.w.AwaitAck(3)
	s.w.Send(2, "log repeated", "1% repeated", "\xff", "")
	s.w.Finish(5, nil)
	s.answer.want("\xff", "", "= done", "end")
}

func TestStreamCall_Items_PassOnlyDataOnceAndInOrder(t *testing.T) { streaming(t, passesPieces) }

func TestStreamCall_LinkOnRealServers_PassesPieces(t *testing.T) {
	testkit.Long(t)
	t.Run("RabbitMQ", func(t *testing.T) {
		o := Options{Link: Link{URL: servers.SharedRabbitMQ(t).URL("")}}
		s := &streamScene{T: t, door: namedBalancer(t, "a", o), at: namedBalancer(t, "b", o)}
		s.begin()
		passesPieces(s)
	})
	t.Run("PostgreSQL", func(t *testing.T) {
		all := sharing(t, 2, Options{Link: Link{URL: StoreLink}})
		s := &streamScene{T: t, door: all[0], at: all[1]}
		s.begin()
		passesPieces(s)
	})
}

func TestStreamCall_FailureBeforeTheFirstPiece_IsRetried(t *testing.T) {
	streaming(t, func(s *streamScene) {
		s.w.Send(1, "log no piece")
		s.w.Finish(1, &pb.Failure{Reason: "BUSY", Retry: true})
		s.w.AwaitTask()
		s.w.Send(1, "a")
		s.w.Finish(1, nil)
		s.answer.want("a", "= done")
	})
}

func TestStreamCall_RetryAfterTheFirstPiece_IsTheOutcome(t *testing.T) {
	for want, f := range map[string]*pb.Failure{
		"BUSY":        {Reason: "BUSY", Retry: true},
		"NOT_BEGUN":   {Reason: "NOT_BEGUN", Retry: true},
		"SNOOZED":     {Reason: "CANCELLED", Retry: true, RetryAfterMs: 500},
		"WORKER_LOST": {Reason: "CANCELLED", Retry: true},
	} {
		streaming(t, func(s *streamScene) {
			s.w.Send(1, "a")
			s.w.Finish(1, f)
			s.answer.want("a", "failed "+want)
			if o := s.answer.outcome; o.GetAttempt() != 1 || !strings.Contains(o.GetFailure().GetMessage(), "a part of the answer") {
				s.Errorf("the outcome is %v", o)
			}
		})
	}
}

func TestStreamCall_ItemsAreMissing_IsBroken(t *testing.T) {
	for name, act := range map[string]func(*testkit.Emitter){
		"a gap":        func(w *testkit.Emitter) { w.Send(3, "c") },
		"too large":    func(w *testkit.Emitter) { w.Send(2, strings.Repeat("x", 17<<10)) },
		"the last one": func(w *testkit.Emitter) { w.Finish(2, nil) },
	} {
		t.Run(name, func(t *testing.T) {
			streaming(t, func(s *streamScene) {
				s.w.Send(1, "a")
				s.answer.want("a")
				act(s.w)
				s.answer.want("DataLoss STREAM_BROKEN")
			})
		})
	}
}

func TestStreamCall_ResultNamesNoItems_IsBroken(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.balancer("a", Options{})
		s := &streamScene{T: t, door: b, at: b}
		s.begin()
		s.w.Send(1, "a")
		s.w.Finish(0, nil)
		s.answer.want("a", "DataLoss STREAM_BROKEN")
	})
}

func TestStreamCall_WorkerReconnects_CostsNoPiece(t *testing.T) {
	streaming(t, func(s *streamScene) {
		s.w.Send(1, "a", "b")
		s.answer.want("a", "b")
		s.w.Disconnect()
		time.Sleep(500 * time.Millisecond)
		s.w.Connect(s.at.conn)
		s.w.Send(1, "a", "b", "c")
		s.w.Finish(3, nil)
		s.answer.want("c", "= done")
	})
}

func TestStreamCall_WorkerLostAfterTheFirstPiece_StartsNoOther(t *testing.T) {
	streaming(t, func(s *streamScene) {
		s.w.Send(1, "a")
		s.answer.want("a")
		s.at.work(worker.Handlers{"f": func(context.Context, worker.Task) ([]byte, error) { return []byte("again"), nil }}, 1)
		s.w.Disconnect()
		s.answer.want("failed WORKER_LOST")
	})
}

func TestStreamCall_LateResult_CountsOnlyIfNoPieceIsMissed(t *testing.T) {
	for name, c := range map[string]struct {
		lateItems    uint64
		secondPieces []string
		winner       int32
	}{
		"neither has emitted":         {0, nil, 1},
		"the late one has emitted":    {1, nil, 2},
		"the running one has emitted": {0, []string{"second"}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, at *site) {
				b := at.balancer("a", Options{})
				s := &streamScene{T: t, door: b, at: b}
				s.begin()
				s.w.Disconnect()
				second := testkit.NewEmitter(t, b.conn, "second")
				second.Send(1, c.secondPieces...)
				s.answer.want(c.secondPieces...)
				s.w.Connect(b.conn)
				if c.lateItems > 0 {
					s.w.Send(1, "late")
				}
				s.w.Finish(c.lateItems, nil)
				synctest.Wait()
				second.Finish(uint64(len(c.secondPieces)), nil)
				if s.answer.want("= done"); s.answer.outcome.GetAttempt() != c.winner {
					t.Errorf("attempt %d counts; want %d", s.answer.outcome.GetAttempt(), c.winner)
				}
			})
		})
	}
}

// callOnce makes a call of "f" that may run only once, and returns the reason of its failure, or "".
func (b *linked) callOnce(t *testing.T) <-chan string {
	ended := make(chan string, 1)
	go func() {
		ctx, caller, err := b.s.services.Admit(t.Context(), pb.TaskService_StreamCall_FullMethodName, auth.Credentials{}, false)
		if err != nil {
			ended <- err.Error()
			return
		}
		defer caller.Leave()
		out, err := b.s.services.CallStreaming(ctx, &pb.SubmitRequest{Function: "f"}, api.StreamOptions{Once: true}, func([][]byte) error { return nil })
		if err != nil {
			ended <- err.Error()
			return
		}
		ended <- out.GetFailure().GetReason()
	}()
	return ended
}

func TestStreamCall_Once_IsAssignedAgainOnlyIfItNeverBegan(t *testing.T) {
	forget := func(change func(*testkit.Emitter)) func(*testkit.Emitter, *linked) {
		return func(w *testkit.Emitter, b *linked) {
			w.Disconnect()
			w.Task = nil
			change(w)
			w.Connect(b.conn)
		}
	}
	for name, c := range map[string]struct {
		act  func(*testkit.Emitter, *linked)
		want string
	}{
		"not begun":                     {func(w *testkit.Emitter, _ *linked) { w.Finish(0, &pb.Failure{Reason: "NOT_BEGUN"}) }, ""},
		"never delivered":               {forget(func(*testkit.Emitter) {}), ""},
		"a retry":                       {func(w *testkit.Emitter, _ *linked) { w.Finish(0, &pb.Failure{Reason: "BUSY", Retry: true}) }, "BUSY"},
		"given back":                    {func(w *testkit.Emitter, _ *linked) { w.Finish(0, &pb.Failure{Reason: "CANCELLED", Retry: true}) }, "WORKER_LOST"},
		"another process":               {forget(func(w *testkit.Emitter) { w.RunID = "other" }), "WORKER_LOST"},
		"meanwhile at another balancer": {forget(func(w *testkit.Emitter) { w.Registration++ }), "WORKER_LOST"},
		"forgotten after a piece": {func(w *testkit.Emitter, b *linked) {
			w.Send(1, "a")
			synctest.Wait()
			forget(func(*testkit.Emitter) {})(w, b)
		}, "WORKER_LOST"},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, at *site) {
				b := at.balancer("a", Options{})
				ended, w := b.callOnce(t), testkit.IdleEmitter(t, "w")
				w.RunID = "run"
				w.Connect(b.conn)
				w.AwaitTask()
				if c.act(w, b); c.want == "" {
					w.AwaitTask()
					w.Finish(0, nil)
				}
				if got := <-ended; got != c.want {
					t.Errorf("the call has ended with %q; want %q", got, c.want)
				}
			})
		})
	}
}

func TestStreamCall_NotBegunUntilMaxWait_ExpiresWithoutASignOfLife(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.balancer("a", Options{})
		const maxWait = 40 * time.Second
		if err := admin.New(b.Client).SetFunctionLimits(t.Context(), "f", admin.FunctionLimits{MaxWait: maxWait}); err != nil {
			t.Fatal(err)
		}
		b.work(worker.Handlers{"f": func(context.Context, worker.Task) ([]byte, error) {
			return nil, worker.Fail("NOT_BEGUN", errors.New("still loading"))
		}}, 1)
		ctx, caller, err := b.s.services.Admit(t.Context(), pb.TaskService_StreamCall_FullMethodName, auth.Credentials{}, false)
		if err != nil {
			t.Fatal(err)
		}
		defer caller.Leave()
		began := time.Now()
		_, err = b.s.services.CallStreaming(ctx, &pb.SubmitRequest{Function: "f"}, api.StreamOptions{HasStatus: true},
			func([][]byte) error { return errors.New("a sign of life has settled the status") })
		if codeWithReason(err) != "DeadlineExceeded TASK_EXPIRED" || time.Since(began).Round(time.Second) != maxWait {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

func TestSubmit_FailureNotBegun_IsAFailureLikeAnyOther(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.balancer("a", Options{})
		b.work(worker.Handlers{"f": func(context.Context, worker.Task) ([]byte, error) {
			return nil, worker.Fail("NOT_BEGUN", errors.New("of its own"))
		}}, 1)
		_, err := b.Submit(t.Context(), client.Task{Function: "f"})
		if failure, is := errors.AsType[*client.TaskError](err); !is || failure.Reason != "NOT_BEGUN" {
			t.Errorf("got %v", err)
		}
	})
}

func TestStreamCall_CallerLeaves_CancelsTheHandler(t *testing.T) {
	streaming(t, func(s *streamScene) {
		s.w.Send(1, "a")
		s.answer.want("a")
		s.answer.leave()
		s.w.Await("the cancel", func(f *pb.WorkResponse) bool { return len(f.GetCancelTasks()) > 0 })
	})
}

func TestStreamCall_CallersLeaveAfterAPiece_BlamesNoWorker(t *testing.T) {
	for _, name := range []string{"direct", "link"} {
		simulate(t, func(t *testing.T, at *site) {
			var log testkit.Output
			o := Options{Log: log.Logger(slog.LevelWarn)}
			door := at.linked("a", o)
			pool := door
			if name == "link" {
				pool = at.linked("b", o)
			}
			pool.work(worker.Handlers{"f": func(ctx context.Context, _ worker.Task) ([]byte, error) {
				_ = worker.Emit(ctx, []byte("a"))
				<-ctx.Done()
				return nil, ctx.Err()
			}}, 1)
			for range 20 {
				answer := door.streamCall(t, &pb.SubmitRequest{Function: "f"})
				answer.want("a")
				time.Sleep(time.Second)
				answer.leave()
			}
			if time.Sleep(time.Second); strings.Contains(log.String(), "failing") {
				t.Errorf("%s: the log has %s", name, &log)
			}
		})
	}
}

// floodHandlers has the function "flood", which emits 200 numbered pieces of 16,000 bytes, and counts them.
func floodHandlers(emitted *atomic.Int32) worker.Handlers {
	return worker.Handlers{"flood": func(ctx context.Context, _ worker.Task) ([]byte, error) {
		for i := range 200 {
			if err := worker.Emit(ctx, []byte(floodPiece(i))); err != nil {
				return nil, err
			}
			emitted.Add(1)
		}
		return []byte("done"), nil
	}}
}

func floodPiece(i int) string { return fmt.Sprintf("%16000d", i) }

func (a *answerLines) wantFlood() {
	a.t.Helper()
	for i := range 200 {
		a.want(floodPiece(i))
	}
	a.want("= done")
}

var smallWindow = grpc.WithStaticStreamWindowSize(64 << 10)

func TestStreamCall_CallerPauses_BlocksOnlyItsHandler(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b, emitted := at.balancer("a", Options{}, smallWindow), new(atomic.Int32)
		b.work(floodHandlers(emitted), 2)
		paused := b.streamCall(t, &pb.SubmitRequest{Function: "flood"})
		time.Sleep(50 * time.Second)
		if n := emitted.Load(); n < 16 || n > 30 {
			t.Errorf("the handler has emitted %d pieces that nobody reads", n)
		}
		began := time.Now()
		if b.streamCall(t, &pb.SubmitRequest{Function: "flood"}).wantFlood(); time.Since(began) > 100*time.Millisecond {
			t.Errorf("another stream has waited for %v", time.Since(began))
		}
		paused.wantFlood()
	})
}

func TestStreamCall_StalledCallerLeaves_FreesTheMemoryOfItsPieces(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.balancer("a", Options{}, smallWindow)
		b.work(floodHandlers(new(atomic.Int32)), 1)
		stalled := b.streamCall(t, &pb.SubmitRequest{Function: "flood"})
		testkit.Eventually(t, "the unread pieces are counted", func() bool { return b.s.Memory()[account.Pieces] > 0 })
		synctest.Wait()
		stalled.leave()
		testkit.Eventually(t, "the call holds no memory", func() bool {
			held := b.s.Memory()
			return held[account.Pieces] == 0 && held[account.Readers] == 0
		})
	})
}

func TestStreamCall_CallerTakesNothingForAMinute_LosesItsSlot(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.balancer("a", Options{}, smallWindow)
		b.work(floodHandlers(new(atomic.Int32)), 1)
		stalled := b.streamCall(t, &pb.SubmitRequest{Function: "flood"})
		time.Sleep(time.Second)
		b.streamCall(t, &pb.SubmitRequest{Function: "flood"}).wantFlood()
		last := stalled.next()
		for strings.HasPrefix(last, " ") {
			last = stalled.next()
		}
		if last != "Aborted SEND_BLOCKED" {
			t.Errorf("the stalled call has ended with %q", last)
		}
	})
}

func TestStreamCall_NoPieceForLong_SendsSignsOfLife(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		answer := at.balancer("a", Options{}).streamCall(t, &pb.SubmitRequest{Function: "f", Timeout: durationpb.New(100 * time.Second)})
		if answer.want("DeadlineExceeded TASK_EXPIRED"); answer.signs < 6 || answer.signs > 8 {
			t.Errorf("%d signs of life came in 100 s", answer.signs)
		}
	})
}

func TestStreamCall_InputIsText_PiecesAreTextIfTheyCan(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.balancer("a", Options{})
		answer := b.streamCall(t, &pb.SubmitRequest{Function: "f", OptionalText: &pb.SubmitRequest_Text{Text: "hi"}})
		w := testkit.NewEmitter(t, b.conn, "w")
		w.Send(1, "é", "\xc3")
		w.Finish(2, nil)
		answer.want("text é", "\xc3", "= done")
	})
}

func TestStreamCall_WhatCannotWork_IsRefused(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		a, _ := at.pair(Options{})
		for name, limits := range map[string]admin.FunctionLimits{
			"ordered": {KeyOrder: admin.StrictOrder}, "homed": {MaxRunning: 1, Scope: admin.ScopeCluster},
		} {
			if err := admin.New(a.Client).SetFunctionLimits(t.Context(), name, limits); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(5 * time.Second)
		for _, c := range []struct {
			req  *pb.SubmitRequest
			want string
		}{
			{&pb.SubmitRequest{Function: "f", TaskId: "t"}, "InvalidArgument TASK_ID"},
			{&pb.SubmitRequest{Function: "f", Linger: durationpb.New(time.Second)}, "InvalidArgument LINGER"},
			{&pb.SubmitRequest{Function: "f", PayloadRef: "r"}, "InvalidArgument PAYLOAD_REF"},
			{&pb.SubmitRequest{Function: "ordered"}, "InvalidArgument FUNCTION"},
			{&pb.SubmitRequest{Function: "homed"}, "InvalidArgument FUNCTION"},
			{&pb.SubmitRequest{Function: "f", FailFast: true}, "Unavailable NO_WORKER"},
		} {
			a.streamCall(t, c.req).want(c.want)
		}
	})
}

func TestStreamCall_DrainTimeoutPasses_SaysThatTheAnswerIsNotWhole(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.balancer("a", Options{DrainTimeout: time.Second})
		s := &streamScene{T: t, door: b, at: b}
		s.begin()
		s.w.Send(1, "a")
		s.answer.want("a")
		_ = b.stop() // it reports the unfinished task
		if _, err := s.answer.stream.Recv(); codeWithReason(err) != "Unavailable DRAINING" || !strings.Contains(err.Error(), "a part of the answer") {
			t.Errorf("got %v", err)
		}
	})
}

func TestStreamCall_BalancerStops_FinishesTheAnswer(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.balancer("a", Options{})
		s := &streamScene{T: t, door: b, at: b}
		s.begin()
		s.w.Send(1, "a")
		s.answer.want("a")
		stopped := make(chan error)
		go func() { stopped <- b.stop() }()
		time.Sleep(3 * time.Second)
		s.w.Send(2, "b")
		s.w.Finish(2, nil)
		s.answer.want("b", "= done")
		if err := <-stopped; err != nil {
			t.Error(err)
		}
	})
}
