package server

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"reparto/client"
	"reparto/client/admin"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/api/auth"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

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

func TestStreamCall_HTTPRequest_IsAssignedAgainOnlyIfItNeverBegan(t *testing.T) {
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
				answer := b.streamCall(t, &pb.SubmitRequest{Function: "/http/f", Metadata: map[string]string{"http:method": "POST"}})
				w := testkit.IdleEmitter(t, "w")
				w.RunID, w.Forwards = "run", "/http/f"
				w.Connect(b.conn)
				w.AwaitTask()
				if c.act(w, b); c.want == "" {
					w.AwaitTask()
					w.Finish(0, nil)
				}
				for answer.outcome == nil {
					if line := answer.next(); line != "a" && answer.outcome == nil {
						t.Fatalf("the call has ended with %q", line)
					}
				}
				if got := answer.outcome.GetFailure().GetReason(); got != c.want {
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
