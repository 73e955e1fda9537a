package server

import (
	"context"
	"strings"
	"testing"
	"time"

	"reparto/client"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/internal/wire/loop"
	"reparto/worker"
)

func TestRun_WaitsBeyondItsDeadline_OnlyTheDefaultMoves(t *testing.T) {
	sleep := func(d time.Duration) worker.Handler {
		return func(ctx context.Context, _ worker.Task) ([]byte, error) { return nil, worker.Sleep(ctx, "nap", d) }
	}
	call := func(child worker.ChildTask) worker.Handler {
		return func(ctx context.Context, _ worker.Task) ([]byte, error) { return worker.Call(ctx, "c", child) }
	}
	work := func(ctx context.Context, _ worker.Task) (_ []byte, err error) {
		for _, name := range []string{"a", "b", "c"} {
			_, err = worker.Step(ctx, name, func(ctx context.Context) (bool, error) {
				return loop.Sleep(ctx, 22*time.Second), ctx.Err()
			})
		}
		return nil, err
	}
	for name, c := range map[string]struct {
		handler worker.Handler
		ttl     time.Duration
		state   string
		after   time.Duration
	}{
		"steps":             {work, 0, "SUCCEEDED", 82 * time.Second}, // the last is stopped, and repeated
		"own, with steps":   {work, time.Minute, "EXPIRED", time.Minute},
		"sleep":             {sleep(5 * time.Minute), 0, "SUCCEEDED", 5 * time.Minute},
		"child that sleeps": {call(worker.ChildTask{Function: "g"}), 0, "SUCCEEDED", 7 * time.Minute},
		"unanswered child":  {call(worker.ChildTask{Function: "ask", Manual: true}), 0, "FAILED", time.Minute},
		"beyond the limit":  {sleep(time.Hour), 0, "EXPIRED", 10 * time.Minute},
		"own time to live":  {sleep(5 * time.Minute), time.Minute, "EXPIRED", time.Minute},
		"own, with a child": {call(worker.ChildTask{Function: "g"}), time.Minute, "EXPIRED", time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, at *site) {
				o := Options{}
				o.Dispatch.DefaultTTL, o.Dispatch.MaxTTL = time.Minute, 10*time.Minute
				b := at.balancer("a", o)
				b.work(worker.Handlers{"f": c.handler, "g": sleep(7 * time.Minute)}, 2)
				began := time.Now()
				if _, err := b.Enqueue(t.Context(), client.DurableTask{ID: "t", Function: "f", TTL: c.ttl}); err != nil {
					t.Fatal(err)
				}
				time.Sleep(c.after - time.Second)
				ended := (&handler{outputScene: &outputScene{T: t, door: b}}).awaitEnd("t")
				took := ended.FinishTime.AsTime().Sub(began)
				if ended.State.String() != "TASK_STATE_"+c.state || (took-c.after).Abs() > time.Second {
					t.Errorf("it is %v after %v; want %s after %v", ended.State, took, c.state, c.after)
				}
			})
		})
	}
}

func TestWait_TaskExpiresFirst_WarnsAtOnce(t *testing.T) {
	inSimulation(t, Options{}, func(s *outputScene) {
		h := &handler{outputScene: s}
		const day = 24 * time.Hour
		h.want(h.must(&pb.Save{Wait: sleepFor("month", 30*day)}).Warning, "")
		if got := h.must(&pb.Save{Wait: sleepFor("years", 800*day)}).Warning; !strings.Contains(got, `the sleep "years": raise --max-ttl`) {
			h.Errorf("the warning is %q", got)
		}
	})
}

// callAfterASecond returns a handler that calls a function, unless it is itself a child.
func callAfterASecond(function string) worker.Handler {
	return func(ctx context.Context, t worker.Task) ([]byte, error) {
		if time.Sleep(time.Second); len(t.Payload) > 0 {
			return nil, nil
		}
		return worker.Call(ctx, "c", worker.ChildTask{Function: function, Payload: []byte("child")})
	}
}

func TestChild_KeyHasAFirstTask_ParentWaitsWithoutFailing(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.balancer("a", Options{})
		for _, function := range []string{"export", "again", "left", "right"} {
			limits := &pb.FunctionLimits{OnLimit: pb.OnLimit_ON_LIMIT_KEEP_FIRST}
			req := &pb.SetFunctionLimitsRequest{Function: function, Limits: limits}
			if _, err := pb.NewAdminServiceClient(b.conn).SetFunctionLimits(t.Context(), req); err != nil {
				t.Fatal(err)
			}
		}
		b.work(worker.Handlers{
			"export": func(context.Context, worker.Task) ([]byte, error) {
				time.Sleep(10 * time.Second)
				return []byte("exported"), nil
			},
			"f": func(ctx context.Context, _ worker.Task) ([]byte, error) {
				return worker.Call(ctx, "c", worker.ChildTask{Function: "export"})
			},
			"again": func(ctx context.Context, _ worker.Task) ([]byte, error) {
				_, err := worker.Start(ctx, "c", worker.ChildTask{Function: "again", Detach: true})
				return nil, err
			},
			"left": callAfterASecond("right"), "right": callAfterASecond("left"),
		}, 8)
		for _, function := range []string{"export", "f", "again", "left", "right"} {
			task := client.DurableTask{ID: function, Function: function, Key: "acme", MaxAttempts: 1}
			if _, err := b.Enqueue(t.Context(), task); err != nil {
				t.Fatal(err)
			}
		}
		h := &handler{outputScene: &outputScene{T: t, door: b}}
		h.want(h.awaitEnd("again").Failure.GetReason(), "KEY_IN_USE") // it is the first itself
		time.Sleep(20 * time.Second)
		// Each waits for the other's key. One gives up, so that the other can go on.
		reasons := h.awaitEnd("left").Failure.GetReason() + h.awaitEnd("right").Failure.GetReason()
		h.want(strings.Contains(reasons, "KEY_IN_USE"), "true")
		parent := h.awaitEnd("f")
		h.want([]any{string(parent.Result), parent.FailedAttempts}, "[exported 0]")
	})
}

func TestRun_CallerSentNoTrace_ContinuesThatOfItsFirstAttempt(t *testing.T) {
	testkit.Scale(inSimulation, onServers)(t, Options{}, func(s *outputScene) {
		h := &handler{outputScene: s}
		const first = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
		h.must(&pb.Save{Traceparent: "nonsense", Steps: []*pb.Step{{Name: "a"}}})
		h.must(&pb.Save{Traceparent: first, Steps: []*pb.Step{{Name: "b"}}})
		h.must(&pb.Save{Traceparent: strings.Replace(first, "b7", "c8", 1), Steps: []*pb.Step{{Name: "c"}}})
		h.want(h.get(h.start(childOf("child", 0))).Metadata, "map[traceparent:"+first+"]")
		h.suspend(sleepFor("nap", time.Millisecond))
		h.resume()
		h.want(h.w.Task.Metadata, "map[traceparent:"+first+"]")
	})
}

func TestChild_SucceededWhileItsParentWasFailed_IsReadyAtItsStart(t *testing.T) {
	inSimulation(t, Options{}, func(s *outputScene) {
		h := &handler{outputScene: s}
		child := childOf("c", 1)
		child.Detach = true
		id := h.start(child)
		h.fail("")
		h.holder.work(returnsBytes, 1)
		h.awaitEnd(id)
		h.want(h.retry(""), "<nil>")
		h.resume()
		h.want(h.must(&pb.Save{Children: []*pb.Child{child}, Wait: &pb.Suspend{Children: []string{"c"}}}).Ready, "true")
	})
}
