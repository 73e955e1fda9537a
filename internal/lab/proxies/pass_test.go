package proxies

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"time"

	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"reparto/client"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/engine/dispatch"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

// nobody is an address at which no balancer listens.
const nobody = "127.0.0.1:9"

func dial(t *testing.T, address string) *grpc.ClientConn {
	t.Helper()
	conn, err := grpc.NewClient(address, worker.DialOptions(nil)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

func TestProxy_AllCalls_Pass(t *testing.T) {
	each(t, func(t *testing.T, program string) {
		b := startBalancer(t, dispatch.Options{})
		p := startProxy(t, program, b, b)
		allKindsOfCallsPass(t, p.address, p.direct[0])
	})
}

func allKindsOfCallsPass(t *testing.T, clients, workers string) {
	t.Helper()
	startCrew(t, workers)
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()

	text := "a"
	resp, err := pb.NewTaskServiceClient(dial(t, clients)).Submit(ctx, &pb.SubmitRequest{Function: "echo", OptionalText: &pb.SubmitRequest_Text{Text: text}})
	if err != nil || resp.GetText() != text {
		t.Errorf("Submit: %v, %v", resp, err)
	}
	c := dialSDK(t, clients)
	mustEcho(t, c, "b")
	large := bytes.Repeat([]byte("0123456789abcdef"), 3<<20/16)
	mustEcho(t, c, string(large))
	id, err := c.Enqueue(ctx, client.DurableTask{Function: "echo", Payload: large})
	if err != nil {
		t.Fatal(err)
	}
	if out, err := c.Wait(ctx, id); err != nil || !bytes.Equal(out.Result, large) {
		t.Errorf("Wait: %d bytes, %v", len(out.Result), err)
	}
}

// TestProxy_ManyUnaryCalls_RunAtOnce: each call stays open while its task runs.
func TestProxy_ManyUnaryCalls_RunAtOnce(t *testing.T) {
	testkit.Long(t)
	each(t, func(t *testing.T, program string) {
		b := startBalancer(t, dispatch.Options{})
		p := startProxy(t, program, b, b)
		w := startCrew(t, p.direct[0])
		stub := pb.NewTaskServiceClient(dial(t, p.address))
		const calls = 200 // more than either proxy allows by default
		done := make(chan error, calls)
		for range calls {
			go func() {
				_, err := stub.Submit(t.Context(), &pb.SubmitRequest{Function: "hold"})
				done <- err
			}()
		}
		for range calls {
			testkit.Receive(t, "all tasks run at once", w.began)
		}
		close(w.letGo)
		for range calls {
			if err := testkit.Receive(t, "all calls are answered", done); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// silence returns once the proxy has cut an idle stream.
func silence(t *testing.T, p *proxy) {
	t.Helper()
	began := time.Now()
	watch, err := healthpb.NewHealthClient(dial(t, p.address)).Watch(t.Context(), &healthpb.HealthCheckRequest{})
	if err != nil {
		t.Fatal(err)
	}
	cut := make(chan error, 1)
	go func() {
		for {
			if _, err := watch.Recv(); err != nil {
				cut <- err
				return
			}
		}
	}()
	err = testkit.Receive(t, "a silent stream is cut", cut)
	if took := time.Since(began); took < 900*time.Millisecond {
		t.Fatalf("a silent stream was cut after %v already: %v", took, err)
	}
}

func TestProxy_IdleWorker_IsKeptByHeartbeats(t *testing.T) {
	testkit.Long(t)
	each(t, func(t *testing.T, program string) {
		b := startBalancer(t, dispatch.Options{Heartbeat: time.Second})
		p := startProxy(t, program, b, b, unhurried(program)...)
		w, c := startCrew(t, p.direct[0]), dialSDK(t, p.address)
		mustEcho(t, c, "before")
		silence(t, p)
		silence(t, p)
		if took := mustEcho(t, c, "after"); took > testkit.Patience/4 {
			t.Errorf("a task after the silence took %v", took)
		}
		if n := w.registered.Load(); n != 1 {
			t.Errorf("the worker registered %d times, though its heartbeats pass", n)
		}
	})
}

// TestProxy_LongTask_IsKeptByHeartbeats: a task takes longer than the proxy's limit for idle
// streams. With heartbeats the stream survives; without them it is cut.
func TestProxy_LongTask_IsKeptByHeartbeats(t *testing.T) {
	testkit.Long(t)
	each(t, func(t *testing.T, program string) {
		for _, heartbeat := range []time.Duration{time.Second, time.Hour} {
			b := startBalancer(t, dispatch.Options{Heartbeat: heartbeat})
			p := startProxy(t, program, b, b, unhurried(program)...)
			w, c := startCrew(t, b), dialSDK(t, p.address)
			held := submit(t, c, client.Task{Function: "hold", Payload: []byte("held")})
			testkit.Receive(t, "the task runs", w.began)
			silence(t, p)
			if heartbeat == time.Hour {
				if r := testkit.Receive(t, "the task is cut", held); !errors.Is(r.err, client.ErrFateUnknown) {
					t.Errorf("%q, %v without heartbeats: this tests nothing", r.out.Result, r.err)
				}
				continue
			}
			close(w.letGo)
			if r := testkit.Receive(t, "the outcome", held); r.err != nil || string(r.out.Result) != "held" {
				t.Errorf("%q, %v", r.out.Result, r.err)
			}
		}
	})
}

func TestProxy_CutsIdleWorker_WorkerReconnects(t *testing.T) {
	testkit.Long(t)
	each(t, func(t *testing.T, program string) {
		b := startBalancer(t, dispatch.Options{Heartbeat: time.Hour})
		p := startProxy(t, program, b, b, short[program]...)
		w, c := startCrew(t, p.direct[0]), dialSDK(t, p.address)
		mustEcho(t, c, "before")
		silence(t, p)
		silence(t, p)
		if took := mustEcho(t, c, "after"); took > testkit.Patience/4 {
			t.Errorf("a task after the silence took %v", took)
		}
		if n := w.registered.Load(); n < 2 {
			t.Error("the worker's stream was not cut: this tests nothing")
		}
	})
}
