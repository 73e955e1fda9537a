package grpcport

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/api/admission"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/apitest"
)

// TestQuota_TasksPerSecond_RefusesBeyondTheBurst: the burst is accepted and the next task is refused with a retry
// delay; other principals are not affected.
func TestQuota_TasksPerSecond_RefusesBeyondTheBurst(t *testing.T) {
	d, as := apitest.Principals(t, map[string]string{
		"fast": `submit: ["*"], limits: {tasks_per_second: 0.001, burst: 3}`, "other": `submit: ["*"]`,
	})
	h := serve(t, dispatch.Options{Store: memory.New()}, api.Options{Directory: d})
	ctx := as(h.ctx, "fast")
	enqueue := func(ctx context.Context, n int) []*pb.Enqueued {
		t.Helper()
		req := &pb.EnqueueRequest{}
		for range n {
			req.Tasks = append(req.Tasks, &pb.EnqueueTask{Function: "f"})
		}
		resp, err := h.tasks.Enqueue(ctx, req)
		if err != nil {
			t.Fatal(err)
		}
		return resp.Results
	}
	if got := enqueue(ctx, 2); got[0].Error != nil || got[1].Error != nil {
		t.Fatalf("%v within the burst", got)
	}
	stream, err := h.tasks.SubmitStream(ctx)
	if err != nil {
		t.Fatal(err)
	}
	_ = stream.Send(&pb.SubmitStreamRequest{Tasks: []*pb.StreamTask{
		{Number: 1, Function: "f"}, {Number: 2, Function: "f"}, {Number: 3, Function: "f"},
	}})
	late := map[uint64]bool{}
	for len(late) < 2 {
		frame, err := stream.Recv()
		if err != nil {
			t.Fatal(err)
		}
		for _, o := range frame.GetOutcomes() {
			if o.Error.GetReason() != "RATE_LIMIT" || o.Error.GetRetryAfterMs() < 900_000 {
				t.Fatalf("%v, want RATE_LIMIT and about 1,000 s", o)
			}
			late[o.Number] = true
		}
	}
	if late[1] {
		t.Error("the first was refused, for which there was room")
	}
	_, err = h.tasks.Submit(ctx, &pb.SubmitRequest{Function: "f"})
	wants(t, err, refused{code: codes.ResourceExhausted, reason: "RATE_LIMIT", retry: true})
	if got := enqueue(ctx, 1)[0].Error; got.GetReason() != "RATE_LIMIT" {
		t.Errorf("%v, want RATE_LIMIT", got)
	}
	if got := enqueue(as(h.ctx, "other"), 1)[0].Error; got != nil {
		t.Errorf("another principal: %v", got)
	}
}

// TestQuota_StreamOverItsLimits_IsReadSlowly: the server reads more slowly from a client that
// keeps exceeding its rate or its limit on tasks in flight.
func TestQuota_StreamOverItsLimits_IsReadSlowly(t *testing.T) {
	d, as := apitest.Principals(t, map[string]string{
		"rate": `submit: ["*"], limits: {tasks_per_second: 0.001, burst: 1}`, "tasks": `submit: ["*"], limits: {tasks_in_flight: 1}`,
		"calls": `submit: ["*"], limits: {tasks_per_second: 0.001, burst: 1}`, "worker": `work: ["*"]`,
	})
	h := serve(t, dispatch.Options{}, api.Options{Directory: d})
	h.ctx = as(h.ctx, "worker")
	h.worker("w", 1, "/s/M")
	h.ctx = metadata.NewOutgoingContext(h.ctx, nil)
	for name, function := range map[string]string{"rate": "f", "tasks": "f", "calls": "/s/M"} {
		stream, err := h.tasks.SubmitStream(as(h.ctx, name))
		if err == nil {
			_, err = stream.Recv()
		}
		if err != nil {
			t.Fatal(err)
		}
		var refused time.Time // an upper bound: reading late must not shorten the measured pause
		for n := range 3 {
			if n == 1 {
				refused = time.Now()
			}
			sent := &pb.StreamTask{Number: uint64(n), Function: function, MethodCall: name == "calls"}
			_ = stream.Send(&pb.SubmitStreamRequest{Tasks: []*pb.StreamTask{sent}})
			if n == 0 {
				continue // the first task is accepted and waits for a worker
			}
			if frame, err := stream.Recv(); err != nil || frame.Outcomes[0].GetError() == nil {
				t.Fatalf("%s: %v, %v; want a refusal", name, frame, err)
			}
		}
		if took := time.Since(refused); took < penalty {
			t.Errorf("%s: the next was read %v after a refusal, want %v or so", name, took, penalty)
		}
	}
}

func TestQuota_Streams_AreLimited(t *testing.T) {
	d, as := apitest.Principals(t, map[string]string{"p": `submit: ["*"], limits: {streams: 2}`, "q": `submit: ["*"]`})
	h := serve(t, dispatch.Options{}, api.Options{Directory: d})
	open := func(name string) (context.CancelFunc, error) {
		ctx, cancel := context.WithCancel(as(h.ctx, name))
		stream, err := h.tasks.SubmitStream(ctx)
		if err == nil {
			_, err = stream.Recv()
		}
		return cancel, err
	}
	uncounted, err := h.tasks.EnqueueStream(as(h.ctx, "p"))
	if err == nil {
		_, err = uncounted.Recv()
	}
	if err != nil {
		t.Fatal(err)
	}
	first, err := open("p")
	if err != nil {
		t.Fatal(err)
	}
	second, err := open("p")
	defer second()
	if err != nil {
		t.Fatal(err)
	}
	third, err := open("p")
	third()
	wants(t, err, refused{code: codes.ResourceExhausted, reason: "STREAM_LIMIT", retry: true})
	other, err := open("q")
	defer other()
	if err != nil {
		t.Errorf("another principal: %v", err)
	}
	first()
	testkit.Eventually(h.t, "a stream that has ended makes room", func() bool {
		again, err := open("p")
		again()
		return err == nil
	})
}

func TestQuota_TasksWithoutOutcome_AreLimited(t *testing.T) {
	d, as := apitest.Principals(t, map[string]string{"p": `submit: ["*"], limits: {tasks_in_flight: 1}`, "usual": `submit: ["*"]`})
	h := serve(t, dispatch.Options{Store: memory.New()}, api.Options{Directory: d, PrincipalLimits: admission.Limits{TasksInFlight: 2}})
	for name, most := range map[string]int{"p": 1, "usual": 2} {
		req := &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{{Function: "f"}, {Function: "f"}, {Function: "f"}}}
		resp, err := h.tasks.Enqueue(as(h.ctx, name), req)
		if err != nil {
			t.Fatal(err)
		}
		for i, r := range resp.Results {
			if refused := r.Error != nil; refused != (i >= most) || refused && r.Error.Reason != "QUEUE_FULL" {
				t.Errorf("%s: task %d: %v, want %d accepted", name, i, r.Error, most)
			}
		}
	}
}

// tcp serves the house on TCP too, and returns a function that dials it.
func (h *house) tcp() func() *grpc.ClientConn {
	h.t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		h.t.Fatal(err)
	}
	var served sync.WaitGroup
	served.Go(func() { _ = h.s.Serve(l) })
	h.t.Cleanup(func() { h.s.Close(); served.Wait() })
	return func() *grpc.ClientConn {
		conn, err := grpc.NewClient(l.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			h.t.Fatal(err)
		}
		h.t.Cleanup(func() { conn.Close() })
		return conn
	}
}

// TestQuota_ConnectionsOfPrincipal_AreLimited: a principal's connection counts while a call is open on
// it.
func TestQuota_ConnectionsOfPrincipal_AreLimited(t *testing.T) {
	d, as := apitest.Principals(t, map[string]string{"p": `submit: ["*"], limits: {connections: 1}`})
	h := serve(t, dispatch.Options{}, api.Options{Directory: d})
	dial := h.tcp()
	one, two := dial(), dial()
	ctx, cancel := context.WithCancel(as(h.ctx, "p"))
	stream, err := pb.NewTaskServiceClient(one).SubmitStream(ctx)
	if err == nil {
		_, err = stream.Recv()
	}
	if err != nil {
		t.Fatal(err)
	}
	if _, err := pb.NewTaskServiceClient(one).ListTasks(as(h.ctx, "p"), &pb.ListTasksRequest{}); err != nil {
		t.Errorf("a second call on the same connection: %v", err)
	}
	_, err = pb.NewTaskServiceClient(two).ListTasks(as(h.ctx, "p"), &pb.ListTasksRequest{})
	wants(t, err, refused{code: codes.ResourceExhausted, reason: "CONNECTION_LIMIT", retry: true})
	cancel()
	testkit.Eventually(h.t, "the other connection may call", func() bool {
		_, err := pb.NewTaskServiceClient(two).ListTasks(as(h.ctx, "p"), &pb.ListTasksRequest{})
		return err == nil
	})
}

// TestQuota_Address_LimitsUnidentifiedCallers: address limits apply even if callers are not identified; health checks
// are exempt.
func TestQuota_Address_LimitsUnidentifiedCallers(t *testing.T) {
	h := serve(t, dispatch.Options{}, api.Options{AddressLimits: admission.Limits{Streams: 1, TasksPerSecond: 0.001, Burst: 1}})
	conn := h.tcp()()
	tasks := pb.NewTaskServiceClient(conn)
	stream, err := tasks.SubmitStream(h.ctx)
	if err == nil {
		_, err = stream.Recv()
	}
	if err != nil {
		t.Fatal(err)
	}
	again, err := tasks.SubmitStream(h.ctx)
	if err == nil {
		_, err = again.Recv()
	}
	wants(t, err, refused{code: codes.ResourceExhausted, reason: "STREAM_LIMIT", retry: true})
	_, err = tasks.Submit(h.ctx, &pb.SubmitRequest{Function: "f", FailFast: true})
	wants(t, err, refused{code: codes.Unavailable, reason: "NO_WORKER", retry: true})
	_, err = tasks.Submit(h.ctx, &pb.SubmitRequest{Function: "f", FailFast: true})
	wants(t, err, refused{code: codes.ResourceExhausted, reason: "RATE_LIMIT", retry: true})
	if _, err := healthpb.NewHealthClient(conn).Check(h.ctx, &healthpb.HealthCheckRequest{}); err != nil {
		t.Error(err)
	}
}

// TestQuota_TasksOfAddress_CountTogether: tasks of unary calls and streams count together until each has
// its outcome, or its stream breaks.
func TestQuota_TasksOfAddress_CountTogether(t *testing.T) {
	h := serve(t, dispatch.Options{}, api.Options{AddressLimits: admission.Limits{TasksInFlight: 2, QueuedBytes: 100}})
	tasks := pb.NewTaskServiceClient(h.tcp()())
	ctx, cancel := context.WithCancel(h.ctx)
	stream, err := tasks.SubmitStream(ctx)
	if err == nil {
		_, err = stream.Recv()
	}
	if err != nil {
		t.Fatal(err)
	}
	if _, err := tasks.SubmitStream(h.ctx); err != nil { // stays open
		t.Fatal(err)
	}
	submit := func(n uint64, bytes int) {
		_ = stream.Send(&pb.SubmitStreamRequest{Tasks: []*pb.StreamTask{{Number: n, Function: "f", Payload: make([]byte, bytes)}}})
	}
	answer := func() *pb.StreamOutcome {
		t.Helper()
		frame, err := stream.Recv()
		if err != nil || len(frame.Outcomes) != 1 {
			t.Fatal(frame, err)
		}
		return frame.Outcomes[0]
	}
	submit(1, 60)
	submit(2, 41)
	if o := answer(); o.Number != 2 || o.Error.GetReason() != "BYTE_LIMIT" {
		t.Fatalf("%v, want 2 refused for its bytes", o)
	}
	submit(3, 40)
	submit(4, 0)
	if o := answer(); o.Number != 4 || o.Error.GetReason() != "TASK_LIMIT" {
		t.Fatalf("%v, want 4 refused", o)
	}
	_, err = tasks.Submit(h.ctx, &pb.SubmitRequest{Function: "g", FailFast: true})
	wants(t, err, refused{code: codes.ResourceExhausted, reason: "TASK_LIMIT", retry: true})
	w := h.worker("w", 1, "f")
	a := w.Recv().AssignTasks[0]
	w.Send(&pb.WorkRequest{TaskResults: []*pb.TaskResult{{TaskId: a.TaskId, Attempt: a.Attempt, Token: a.Token}}})
	if o := answer(); o.Number != 1 || o.Error != nil {
		t.Fatalf("%v, want 1 done", o)
	}
	submit(5, 60)
	cancel()
	testkit.Eventually(h.t, "what a broken stream held is free", func() bool {
		_, err := tasks.Submit(h.ctx, &pb.SubmitRequest{Function: "g", FailFast: true, Payload: make([]byte, 100)})
		return status.Code(err) == codes.Unavailable // there is no worker
	})
}

// TestQuota_ChangedLimits_ApplyToLaterCalls: changed limits apply to later calls, and at once to a principal's
// tasks in flight.
func TestQuota_ChangedLimits_ApplyToLaterCalls(t *testing.T) {
	d, as := apitest.Principals(t, map[string]string{"p": `submit: ["*"]`})
	h := serve(t, dispatch.Options{Store: memory.New()}, api.Options{Directory: d})
	ctx := as(h.ctx, "p")
	enqueue := func() string {
		t.Helper()
		resp, err := h.tasks.Enqueue(ctx, &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{{Function: "f"}}})
		if err != nil {
			return status.Convert(err).Message()
		}
		return resp.Results[0].Error.GetReason()
	}
	if got := enqueue(); got != "" {
		t.Fatal(got)
	}
	h.s.services.SetLimits(admission.Limits{TasksInFlight: 1}, admission.Limits{})
	if got := enqueue(); got != "QUEUE_FULL" {
		t.Errorf("%q with one task of one allowed", got)
	}
	h.s.services.SetLimits(admission.Limits{TasksPerSecond: 0.001, Burst: 1}, admission.Limits{})
	if got := []string{enqueue(), enqueue()}; got[0] != "" || got[1] != "RATE_LIMIT" {
		t.Errorf("%q with a burst of one", got)
	}
	h.s.services.SetLimits(admission.Limits{}, admission.Limits{})
	if got := enqueue(); got != "" {
		t.Errorf("%q with all limits taken back", got)
	}
}
