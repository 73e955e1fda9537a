package server

import (
	"context"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"reparto/client"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/engine/account"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/relaytest"
	"reparto/worker"
)

func runRelayWorker(ctx context.Context, conn grpc.ClientConnInterface) error {
	return worker.Run(ctx, conn, relaytest.Handlers(nil), worker.Options{Slots: 5, DrainTimeout: time.Second})
}

// dialPlainly returns a connection with gRPC's default limits.
func (b *linked) dialPlainly(o ...grpc.DialOption) *grpc.ClientConn {
	return testkit.Dial(b.t, siteAddress, append(o, grpc.WithContextDialer(b.host.Dial))...)
}

// stubWorker is a worker from plain stubs, whose frames the test writes.
type stubWorker struct {
	t     testing.TB
	work  pb.WorkerService_WorkClient
	leave func()
	task  *pb.AssignTask
}

func (b *linked) registerStub(r *pb.Register) *stubWorker {
	ctx, leave := context.WithCancel(b.t.Context())
	r.Slots = 1
	work, _ := testkit.Register(ctx, b.t, b.dialPlainly(), r)
	return &stubWorker{t: b.t, work: work, leave: leave}
}

func (w *stubWorker) awaitTask() {
	w.t.Helper()
	for {
		frame, err := w.work.Recv()
		if err != nil {
			w.t.Fatal(err)
		}
		if len(frame.GetAssignTasks()) > 0 {
			w.task = frame.GetAssignTasks()[0]
			return
		}
	}
}

func (w *stubWorker) relay(kind pb.Relayed_Kind, data string) {
	_ = w.work.Send(&pb.WorkRequest{Relayed: []*pb.Relayed{{Token: w.task.GetToken(), Kind: kind, Data: []byte(data)}}})
}

func (w *stubWorker) answer(result []byte, f *pb.Failure) {
	r := &pb.TaskResult{
		TaskId: w.task.GetTaskId(), Attempt: w.task.GetAttempt(), Token: w.task.GetToken(), Result: result, Failure: f,
	}
	_ = w.work.Send(&pb.WorkRequest{TaskResults: []*pb.TaskResult{r}})
}

func TestRelay_WorkerEndsTheCallBadly_CallerGetsAnError(t *testing.T) {
	for name, c := range map[string]struct {
		do   func(*stubWorker)
		want string
	}{
		"success without an end": {func(w *stubWorker) { w.answer(nil, nil) }, "DataLoss STREAM_BROKEN"},
		"head that is no JSON":   {func(w *stubWorker) { w.relay(pb.Relayed_KIND_HEAD, "[") }, "DataLoss STREAM_BROKEN"},
		"unearned credit":        {func(w *stubWorker) { w.relay(pb.Relayed_KIND_CREDIT, "") }, "DataLoss STREAM_BROKEN"},
		"session ends":           {func(w *stubWorker) { w.leave() }, "Unavailable WORKER_LOST"},
		"given back": {
			func(w *stubWorker) { w.answer(nil, &pb.Failure{Reason: "CANCELLED", Retry: true}) }, "Unavailable WORKER_LOST",
		},
		"endless message": {func(w *stubWorker) {
			for range 300 {
				w.relay(pb.Relayed_KIND_PART, strings.Repeat("x", 64<<10))
				time.Sleep(time.Millisecond)
			}
		}, "ResourceExhausted RESULT_TOO_LARGE"},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, at *site) {
				b := at.balancer("a", Options{})
				w := b.registerStub(&pb.Register{Functions: []string{relaytest.Route}, Relays: true})
				b.registerStub(&pb.Register{Functions: []string{relaytest.Route}}) // it gets no call, and keeps the route listed
				call := b.beginRelayed(t.Context(), relaytest.Echo)
				w.awaitTask()
				w.relay(pb.Relayed_KIND_OPENED, "")
				time.Sleep(time.Second)
				c.do(w)
				wantEnd(t, call.End(), c.want, "")
				b.wantNoRelayedMemory()
				if left := b.routeInfo().GetCalls().GetCallerLeft(); left > 0 {
					t.Error("the caller counts as one that has left")
				}
			})
		})
	}
}

func TestRelay_WorkerDoesNotRead_CountsTheCallersWindow(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.balancer("a", Options{})
		w := b.registerStub(&pb.Register{Functions: []string{relaytest.Route}, Relays: true})
		call := b.beginRelayed(t.Context(), relaytest.Echo)
		w.awaitTask()
		w.relay(pb.Relayed_KIND_OPENED, "")
		_ = call.Send(make([]byte, 2<<20))
		time.Sleep(time.Second)
		if held := b.s.Memory()[account.Pieces]; held < 2<<20+512<<10 {
			t.Errorf("the call counts %d bytes", held)
		}
		w.leave()
		b.wantNoRelayedMemory()
	})
}

func TestRelay_WorkerLacksRelays_GetsNoCall(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.balancer("a", Options{})
		b.registerStub(&pb.Register{Functions: []string{relaytest.Route}})
		wantEnd(t, b.beginRelayed(t.Context(), relaytest.Echo).End(), "DeadlineExceeded TASK_EXPIRED", "relays")
	})
}

func TestMethod_WorkerAnswersNotBegun_AnotherOneServesTheCall(t *testing.T) {
	for name, call := range map[string]func(*linked) ([]byte, error){
		"relayed": func(b *linked) ([]byte, error) {
			return relaytest.Invoke(b.t.Context(), b.conn, relaytest.Echo, []byte("x"))
		},
		"unary": func(b *linked) ([]byte, error) {
			return relaytest.Invoke(b.t.Context(), b.conn, relaytest.Unary, []byte("x"))
		},
		"submitted": func(b *linked) ([]byte, error) {
			out, err := b.Submit(b.t.Context(), client.Task{Function: relaytest.Unary, Payload: []byte("\n\x01x"), MaxAttempts: 1})
			return out.Result, err
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, at *site) {
				b := at.balancer("a", Options{})
				w := b.registerStub(&pb.Register{Functions: []string{relaytest.Route, relaytest.Unary}, Relays: true})
				go func() {
					w.awaitTask()
					_ = w.work.Send(&pb.WorkRequest{Pause: &pb.Pause{Paused: true}})
					w.answer(nil, &pb.Failure{Reason: "NOT_BEGUN"})
					b.work(relaytest.Handlers(nil), 1)
				}()
				if got, err := call(b); !strings.HasSuffix(string(got), "x") {
					t.Errorf("got %q, %v", got, err)
				}
			})
		})
	}
}

func TestMethod_MessageOf4MiB_PassesBothWays(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		a, b := at.linked("a", Options{}), at.linked("b", Options{})
		b.serveRelay(1)
		a.meet(relaytest.Unary)
		largest := relaytest.Largest()
		for _, c := range []struct {
			door   *linked
			method string
		}{{b, relaytest.Echo}, {b, relaytest.Unary}, {a, relaytest.Unary}} {
			if got, err := relaytest.Invoke(t.Context(), c.door.dialPlainly(), c.method, largest); len(got) != len(largest) {
				t.Errorf("%s: got %d bytes, %v", c.method, len(got), err)
			}
		}
		_, err := relaytest.Invoke(t.Context(), b.conn, relaytest.Unary, append(largest, 0))
		wantEnd(t, err, "ResourceExhausted PAYLOAD_TOO_LARGE", "--max-payload")
		named := metadata.AppendToOutgoingContext(t.Context(), "reparto-task-id", "a")
		_, err = relaytest.Invoke(named, b.conn, relaytest.Unary, largest)
		wantEnd(t, err, "ResourceExhausted PAYLOAD_TOO_LARGE", "--max-payload")
	})
}

func TestMethod_WorkerReceivesAtMost4MiB_KeepsItsStream(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.balancer("a", Options{})
		w := b.registerStub(&pb.Register{Functions: []string{relaytest.Unary, "f"}})
		_, err := relaytest.Invoke(t.Context(), b.conn, relaytest.Unary, relaytest.Largest())
		wantEnd(t, err, "ResourceExhausted PAYLOAD_TOO_LARGE_FOR_WORKER", "3145728")
		const field = "\n\xfb\xff\xff\x01" // the tag and length of relaytest.Largest
		go func() {
			for range 2 {
				w.awaitTask()
				w.answer(append([]byte(field), relaytest.Largest()...), nil)
			}
		}()
		got, err := relaytest.Invoke(t.Context(), b.dialPlainly(), relaytest.Unary, make([]byte, 3<<20-5))
		if len(got) != len(relaytest.Largest()) {
			t.Errorf("the response has %d bytes: %v", len(got), err)
		}
		resp, err := pb.NewTaskServiceClient(b.dialPlainly()).Submit(t.Context(), &pb.SubmitRequest{Function: "f"})
		if resp.GetFailure().GetReason() != "RESULT_TOO_LARGE" {
			t.Errorf("an ordinary task got %v, %v", resp.GetFailure(), err)
		}
	})
}
