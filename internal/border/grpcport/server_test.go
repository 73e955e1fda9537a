package grpcport

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	reflectionpb "google.golang.org/grpc/reflection/grpc_reflection_v1"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/apitest"
)

// logged returns an error unless the log contains the text.
func logged(log *testkit.Output, text string) error {
	if all := log.String(); !strings.Contains(all, text) {
		return fmt.Errorf("the log has no %q: %s", text, all)
	}
	return nil
}

// buggy is a backend that panics on demand.
type buggy struct {
	*dispatch.Dispatcher
	bad atomic.Bool
}

func (b *buggy) wrap(d *dispatch.Dispatcher) api.Backend { b.Dispatcher = d; return b }

func (b *buggy) Submit(w dispatch.Waiter, batch []dispatch.Submission) {
	b.panics()
	b.Dispatcher.Submit(w, batch)
}

func (b *buggy) Attach(r dispatch.Registration) (dispatch.Session, error) {
	b.panics()
	return b.Dispatcher.Attach(r)
}

func (b *buggy) panics() {
	if b.bad.Load() {
		panic("buggy")
	}
}

func TestPanic_InACall_EndsItAlone(t *testing.T) {
	log := &testkit.Output{}
	in := &buggy{}
	h := serveInside(t, dispatch.Options{}, api.Options{Log: log.Logger(slog.LevelDebug)}, in.wrap)
	in.bad.Store(true)
	_, err := h.tasks.Submit(h.ctx, &pb.SubmitRequest{Function: "f"})
	wants(t, err, refused{codes.Internal, "INTERNAL", "", false})
	if strings.Contains(err.Error(), "buggy") {
		t.Errorf("the caller learned the details: %v", err)
	}
	w := h.openWork()
	w.Send(&pb.WorkRequest{Register: &pb.Register{Slots: 1, Functions: []string{"f"}}})
	wants(t, w.End(), refused{codes.Internal, "INTERNAL", "", false})
	if err := errors.Join(logged(log, "a call panicked"), logged(log, "buggy"), logged(log, "submit.go")); err != nil {
		t.Error(err)
	}
	in.bad.Store(false)
	h.worker("w1", 1, "f").Work(apitest.Echo)
	if _, err := h.tasks.Submit(h.ctx, &pb.SubmitRequest{Function: "f"}); err != nil {
		t.Fatal(err)
	}
}

func TestHealth_EachService_IsServing(t *testing.T) {
	h := serve(t, dispatch.Options{}, api.Options{})
	hc := healthpb.NewHealthClient(h.conn)
	for _, service := range []string{"", "reparto.v1.TaskService", "reparto.v1.WorkerService", "reparto.v1.AdminService"} {
		r, err := hc.Check(h.ctx, &healthpb.HealthCheckRequest{Service: service})
		if err != nil || r.Status != healthpb.HealthCheckResponse_SERVING {
			t.Errorf("health of %q: %v, %v", service, r, err)
		}
	}
}

func TestReflection_ListsServices(t *testing.T) {
	h := serve(t, dispatch.Options{}, api.Options{})
	stream, err := reflectionpb.NewServerReflectionClient(h.conn).ServerReflectionInfo(h.ctx)
	if err != nil {
		t.Fatal(err)
	}
	stream.Send(&reflectionpb.ServerReflectionRequest{MessageRequest: &reflectionpb.ServerReflectionRequest_ListServices{}})
	resp, err := stream.Recv()
	if err != nil {
		t.Fatal(err)
	}
	names := fmt.Sprint(resp.GetListServicesResponse().GetService())
	for _, want := range []string{"reparto.v1.TaskService", "reparto.v1.WorkerService", "reparto.v1.AdminService", "grpc.health.v1.Health"} {
		if !strings.Contains(names, want) {
			t.Errorf("reflection lists %s, without %s", names, want)
		}
	}
	stream.CloseSend()
}

func TestDrain_RunningTask_FinishesFirst(t *testing.T) {
	h := serve(t, dispatch.Options{ReconnectAfter: 1234 * time.Millisecond}, api.Options{})
	watch, err := healthpb.NewHealthClient(h.conn).Watch(h.ctx, &healthpb.HealthCheckRequest{Service: "reparto.v1.TaskService"})
	if err != nil {
		t.Fatal(err)
	}
	if r, err := watch.Recv(); err != nil || r.Status != healthpb.HealthCheckResponse_SERVING {
		t.Fatalf("health %v, %v", r, err)
	}
	w := h.worker("w1", 1, "f")
	idle, busy := h.client(), h.client()
	busy.submit(streamTask(1, "f", "running"), streamTask(2, "f", "queued"))
	a := w.Task()
	unary := submitting(h, &pb.SubmitRequest{Function: "f"})
	testkit.Eventually(h.t, "the call's task is queued", func() bool { return h.d.Info().Queued == 2 })
	late := h.openWork()

	ctx, cancel := context.WithTimeout(h.ctx, testkit.Patience)
	defer cancel()
	drained := make(chan error, 1)
	go func() { drained <- h.s.Drain(ctx) }()

	if r, err := watch.Recv(); err != nil || r.Status != healthpb.HealthCheckResponse_NOT_SERVING {
		t.Fatalf("health %v, %v; want NOT_SERVING", r, err)
	}
	wants(t, idle.end(), refused{codes.Unavailable, "DRAINING", "", true})
	if m := wants(t, (<-unary).err, refused{codes.Unavailable, "DRAINING", "", true}); m["attempts"] != "0" {
		t.Errorf("metadata %v, want no attempt", m)
	}
	if e := busy.outcome(2).Error; e.GetReason() != "DRAINING" || e.GetRetryAfterMs() <= 0 || e.Metadata["attempts"] != "0" {
		t.Errorf("the queued task: %v, want DRAINING", e)
	}
	if f := w.Recv(); f.Drain.GetReconnectAfterMs() != 1234 {
		t.Errorf("the worker was told %v, want drain for 1234 ms", f)
	}
	busy.submit(streamTask(3, "f", "new"))
	if e := busy.outcome(3).Error; e.GetReason() != "DRAINING" || e.GetRetryAfterMs() <= 0 {
		t.Errorf("a new task: %v, want DRAINING", e)
	}
	_, err = h.tasks.Submit(h.ctx, &pb.SubmitRequest{Function: "f"})
	wants(t, err, refused{codes.Unavailable, "DRAINING", "", true})
	late.Send(&pb.WorkRequest{Register: &pb.Register{Slots: 1, Functions: []string{"f"}}})
	wants(t, late.End(), refused{codes.Unavailable, "DRAINING", "", true})
	if info, err := h.admin.GetServerInfo(h.ctx, &pb.GetServerInfoRequest{}); err != nil || !info.Draining || info.Running != 1 {
		t.Errorf("info %v, %v", info, err)
	}
	select {
	case err := <-drained:
		t.Fatalf("Drain returned %v while a task runs", err)
	default:
	}
	w.Answer(a, "done")
	if o := busy.outcome(1); string(o.Result) != "done" {
		t.Errorf("the running task: %v", o)
	}
	wants(t, busy.end(), refused{codes.Unavailable, "DRAINING", "", true})
	w.Stream.CloseSend()
	if err := w.End(); err != nil {
		t.Errorf("the worker's stream: %v, want OK", err)
	}
	h.conn.Close() // ends the watch
	if err := <-drained; err != nil {
		t.Errorf("Drain: %v", err)
	}
}

func TestDrain_HealthWatch_IsNotAwaited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := serve(t, dispatch.Options{SendLimit: 500 * time.Millisecond}, api.Options{})
		if _, err := healthpb.NewHealthClient(h.conn).Watch(h.ctx, &healthpb.HealthCheckRequest{}); err != nil {
			t.Fatal(err)
		}
		h.worker("w1", 1, "f") // nor for a worker that ignores the drain
		if err := h.s.Drain(h.ctx); err != nil {
			t.Errorf("Drain: %v", err)
		}
	})
}

func TestDrain_ContextEnds_Returns(t *testing.T) {
	h := serve(t, dispatch.Options{}, api.Options{})
	w := h.worker("w1", 1, "f")
	got := submitting(h, &pb.SubmitRequest{Function: "f"})
	w.Task()
	ctx, cancel := context.WithTimeout(h.ctx, 20*time.Millisecond)
	defer cancel()
	if err := h.s.Drain(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("Drain: %v, want the context's end", err)
	}
	h.s.Close()
	h.s.Close()
	if err := (<-got).err; err == nil {
		t.Fatal("a call outlived Close")
	}
}

func TestClose_OpenStreams_AreAwaited(t *testing.T) {
	in := &counting{}
	h := serveInside(t, dispatch.Options{}, api.Options{}, in.wrap)
	c, w := h.client(), h.worker("w1", 1, "f")
	h.openWork() // does not register
	c.submit(streamTask(1, "f", "x"))
	w.Task()
	submitting(h, &pb.SubmitRequest{Function: "f"})
	testkit.Eventually(h.t, "the call's task is queued", func() bool { return h.d.Info().Queued == 1 })
	h.s.Close()
	// Close waits for the last actions of the handlers.
	if i := h.d.Info(); i.Sessions+i.Queued+i.Running != 0 || in.abandoned.Load() < 2 {
		t.Errorf("after Close %+v is left, %d were given up; want nothing, and 2", i.Counts, in.abandoned.Load())
	}
}

// counting counts abandoned tasks.
type counting struct {
	*dispatch.Dispatcher
	abandoned atomic.Int64
}

func (c *counting) wrap(d *dispatch.Dispatcher) api.Backend { c.Dispatcher = d; return c }

func (c *counting) Abandon(w dispatch.Waiter, tickets ...dispatch.Ticket) {
	c.Dispatcher.Abandon(w, tickets...)
	c.abandoned.Add(int64(len(tickets)))
}

func TestOptions_BelowZero_AreDefaults(t *testing.T) {
	o := Options{MaxInFlight: -1, MaxOutbox: -1, RegisterLimit: -1, MinPing: -1, Workers: -1}.withDefaults()
	if o.MaxInFlight != 65536 || o.MaxOutbox != 256<<20 || o.RegisterLimit != 10*time.Second ||
		o.MinPing != 10*time.Second || o.Workers != 1024 || o.Log == nil {
		t.Errorf("%+v", o)
	}
}

// pings sends n pings over a bare HTTP/2 connection. It returns the server's message if
// it disconnected, or "" if it answered all pings.
func pings(t *testing.T, minPing time.Duration, n int) string {
	t.Helper()
	d, err := dispatch.Open(dispatch.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	s := NewServer(api.New(d, api.Options{}), Options{MinPing: minPing})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var served sync.WaitGroup
	served.Go(func() { s.Serve(l) })
	defer served.Wait()
	defer s.Close()
	conn, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(testkit.Patience))
	f := http2.NewFramer(conn, conn)
	fmt.Fprint(conn, http2.ClientPreface)
	f.WriteSettings()
	for sent, acked := 0, 0; acked < n; {
		if sent == acked {
			f.WritePing(false, [8]byte{byte(sent)})
			sent++
		}
		frame, err := f.ReadFrame()
		if err != nil {
			t.Fatalf("after %d pings: %v", sent, err)
		}
		switch frame := frame.(type) {
		case *http2.SettingsFrame:
			if !frame.IsAck() {
				f.WriteSettingsAck()
			}
		case *http2.PingFrame:
			if frame.IsAck() {
				acked++
			}
		case *http2.GoAwayFrame:
			return fmt.Sprint(frame.ErrCode, " ", string(frame.DebugData()))
		}
	}
	return ""
}

func TestServer_TooFrequentPings_EndConnection(t *testing.T) {
	if got := pings(t, time.Hour, 20); !strings.Contains(got, "ENHANCE_YOUR_CALM") || !strings.Contains(got, "too_many_pings") {
		t.Errorf("a flood of pings got %q, want ENHANCE_YOUR_CALM too_many_pings", got)
	}
	if got := pings(t, time.Nanosecond, 20); got != "" {
		t.Errorf("pings that keep the interval got %q, want answers", got)
	}
}

func TestHealth_StoreFails_EnqueueIsNotServing(t *testing.T) {
	says := func(h *house, service string) healthpb.HealthCheckResponse_ServingStatus {
		r, err := healthpb.NewHealthClient(h.conn).Check(h.ctx, &healthpb.HealthCheckRequest{Service: service})
		if err != nil {
			t.Fatal(err)
		}
		return r.Status
	}
	const up, down = healthpb.HealthCheckResponse_SERVING, healthpb.HealthCheckResponse_NOT_SERVING
	h, _ := serveShelf(t, dispatch.Options{})
	for _, c := range []struct {
		tell func()
		want healthpb.HealthCheckResponse_ServingStatus
	}{
		{func() {}, up}, {func() { h.s.StoreHealth(false) }, down}, {func() { h.s.StoreHealth(false) }, down}, {func() { h.s.StoreHealth(true) }, up},
	} {
		c.tell()
		if got := says(h, enqueueHealth); got != c.want {
			t.Errorf("the health of Enqueue is %v, want %v", got, c.want)
		}
		if all, tasks := says(h, ""), says(h, "reparto.v1.TaskService"); all != up || tasks != up {
			t.Errorf("the health of all is %v, of TaskService %v: both go on", all, tasks)
		}
	}
	if got := says(serve(t, dispatch.Options{}, api.Options{}), enqueueHealth); got != down {
		t.Errorf("without a store the health of Enqueue is %v", got)
	}
}

func TestHealth_LongServiceName_IsRefused(t *testing.T) {
	h := serve(t, dispatch.Options{}, api.Options{})
	want := refused{codes.InvalidArgument, "SERVICE", "service", false}
	req := &healthpb.HealthCheckRequest{Service: strings.Repeat("x", maxServiceName+1)}
	_, err := healthpb.NewHealthClient(h.conn).Check(h.ctx, req)
	wants(t, err, want)
	watch, err := healthpb.NewHealthClient(h.conn).Watch(h.ctx, req)
	if err != nil {
		t.Fatal(err)
	}
	_, err = watch.Recv()
	wants(t, err, want)
}
