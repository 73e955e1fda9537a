package client

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/grpconly"
	"reparto/worker"
)

// real is a real balancer, with a worker that offers a few functions, over an in-memory
// connection.
type real struct {
	conn     *grpc.ClientConn
	requests atomic.Int64
	lose     atomic.Int64 // how many answers to lose
	lost     func()       // called for each lost answer; may be nil
}

func startReal(t *testing.T) *real {
	t.Helper()
	b, reach := grpconly.InMemory(t, grpconly.Options{Dispatch: dispatch.Options{Store: memory.New()}})
	r := &real{}
	r.conn = testkit.Dial(t, b.Address, reach,
		grpc.WithStreamInterceptor(func(ctx context.Context, d *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, o ...grpc.CallOption) (grpc.ClientStream, error) {
			if method == pb.TaskService_EnqueueStream_FullMethodName {
				return nil, status.Error(codes.Unimplemented, "these tests count unary calls")
			}
			return open(ctx, d, cc, method, o...)
		}),
		grpc.WithUnaryInterceptor(func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, o ...grpc.CallOption) error {
			err := invoke(ctx, method, req, reply, cc, o...)
			if method != pb.TaskService_Enqueue_FullMethodName {
				return err
			}
			r.requests.Add(1)
			if r.lose.Add(-1) >= 0 {
				if r.lost != nil {
					r.lost()
				}
				return status.Error(codes.Unavailable, "the answer was lost")
			}
			return err
		}))
	testkit.Background(t, func(ctx context.Context) error {
		return worker.Run(ctx, r.conn, worker.Handlers{
			"echo": func(_ context.Context, t worker.Task) ([]byte, error) { return t.Payload, nil },
			"bad": func(context.Context, worker.Task) ([]byte, error) {
				return nil, worker.Fail("BAD", errors.New("no good"))
			},
		}, worker.Options{ID: "w", DrainTimeout: time.Second})
	})
	return r
}

func TestEnqueue_ThenWait_ReturnsOutcome(t *testing.T) {
	r := startReal(t)
	c := New(r.conn)
	defer c.Close()
	ctx := t.Context()
	id, err := c.Enqueue(ctx, DurableTask{Function: "echo", Payload: []byte("hola"), Metadata: map[string]string{"k": "v"}, Priority: 1})
	if err != nil {
		t.Fatal(err)
	}
	out, err := c.Wait(ctx, id)
	if err != nil || string(out.Result) != "hola" || out.Attempt != 1 || out.WorkerID != "w" || out.TaskID != id {
		t.Fatalf("%+v, %v", out, err)
	}
	info, err := c.Get(ctx, id)
	if err != nil || info.State != Succeeded || info.Priority != 1 || info.Metadata["k"] != "v" || len(info.Attempts) != 1 || info.Err != nil || info.Payload != nil {
		t.Fatalf("%+v, %v", info, err)
	}
	if info, err = c.Get(ctx, id, WithPayload()); err != nil || string(info.Payload) != "hola" || string(info.Result) != "hola" {
		t.Fatalf("%+v, %v", info, err)
	}
	bad, err := c.Enqueue(ctx, DurableTask{Function: "bad"})
	if err != nil {
		t.Fatal(err)
	}
	var failed *TaskError
	if _, err = c.Wait(ctx, bad); !errors.As(err, &failed) || failed.Reason != "BAD" || failed.Attempt != 1 {
		t.Fatalf("%v", err)
	}
	if x, err := c.Explain(ctx, bad); err != nil || x.State != Failed || x.Text == "" {
		t.Fatalf("%+v, %v", x, err)
	}
	if info, err = c.RetryTask(ctx, bad); err != nil || info.State == Cancelled {
		t.Fatalf("%+v, %v", info, err)
	}
	later, err := c.Enqueue(ctx, DurableTask{Function: "echo", ID: "later", Delay: time.Hour})
	if err != nil || later != "later" {
		t.Fatal(later, err)
	}
	if info, err = c.CancelTask(ctx, later); err != nil || info.State != Cancelled {
		t.Fatalf("%+v, %v", info, err)
	}
	if _, err = c.Wait(ctx, later); status.Code(err) != codes.Canceled || !errors.Is(err, context.Canceled) {
		t.Fatalf("%v", err)
	}
	if _, err = c.Wait(ctx, "nobody"); status.Code(err) != codes.NotFound {
		t.Fatalf("%v", err)
	}
	if _, err = c.Enqueue(ctx, DurableTask{Function: "no good"}); status.Code(err) != codes.InvalidArgument {
		t.Fatalf("%v", err)
	}
	n := 0
	for _, err := range c.List(ctx, Filter{State: Cancelled}) {
		if n++; err != nil {
			t.Fatal(err)
		}
	}
	if n != 1 {
		t.Fatalf("%d tasks are listed as cancelled, want 1", n)
	}
}

// Concurrent calls share requests, and each gets its own answer.
func TestEnqueue_ConcurrentCalls_ShareRequests(t *testing.T) {
	r := startReal(t)
	c := New(r.conn)
	defer c.Close()
	const n = 2000
	var wg sync.WaitGroup
	var ids sync.Map
	for i := range n {
		wg.Go(func() {
			id, err := c.Enqueue(t.Context(), DurableTask{Function: "echo", Payload: fmt.Append(nil, i)})
			if err != nil {
				t.Error(err)
			}
			ids.Store(id, i)
		})
	}
	wg.Wait()
	if got := r.requests.Load(); got > n/4 {
		t.Errorf("%d tasks travelled in %d requests", n, got)
	}
	seen := 0
	ids.Range(func(id, i any) bool {
		seen++
		if seen%100 == 0 {
			if out, err := c.Wait(t.Context(), id.(string)); err != nil || string(out.Result) != fmt.Sprint(i) {
				t.Errorf("task %v: %s, %v", i, out.Result, err)
			}
		}
		return true
	})
	if seen != n {
		t.Errorf("%d ids, want %d", seen, n)
	}
}

// A lost answer must not make the client enqueue the task twice.
func TestEnqueue_LostAnswer_EnqueuesOnce(t *testing.T) {
	r := startReal(t)
	c := New(r.conn)
	defer c.Close()
	r.lose.Store(2)
	id, err := c.Enqueue(t.Context(), DurableTask{Function: "echo", Payload: []byte("once")})
	if err != nil || r.requests.Load() != 3 {
		t.Fatal(err, r.requests.Load())
	}
	n := 0
	for info, err := range c.List(t.Context(), Filter{}) {
		if n++; err != nil || info.ID != id {
			t.Fatalf("%+v, %v", info, err)
		}
	}
	if n != 1 {
		t.Fatalf("%d tasks, want 1", n)
	}
	results := c.EnqueueAll(t.Context(), make([]DurableTask, 1500))
	if len(results) != 1500 || status.Code(results[1499].Err) != codes.InvalidArgument {
		t.Fatalf("%d results, the last %+v", len(results), results[len(results)-1])
	}
}

func TestEnqueue_GeneratedIDIsRepeated_ComparesTheWholePayload(t *testing.T) {
	c := New(startReal(t).conn)
	defer c.Close()
	for function, want := range map[string]State{"nobody": Queued, "echo": Succeeded} {
		same := DurableTask{Function: function, Payload: make([]byte, 1024)}
		var err error
		if same.ID, err = c.Enqueue(t.Context(), same); err == nil && want == Succeeded {
			_, err = c.Wait(t.Context(), same.ID)
		}
		if err != nil {
			t.Fatal(err)
		}
		other := same
		other.Payload = append(make([]byte, 1023), 1)
		results := c.EnqueueAll(t.Context(), []DurableTask{same, other})
		if r := results[0]; r.Err != nil || !r.Existed || r.State != want {
			t.Errorf("the same payload: got %+v, want the %s task", r, want)
		}
		wantError(t, results[1].Err, "TASK_ID_CONFLICT")
	}
}

func TestEnqueue_AfterClose_Fails(t *testing.T) {
	r := startReal(t)
	c := New(r.conn)
	c.Close()
	if _, err := c.Enqueue(t.Context(), DurableTask{Function: "echo"}); err == nil || err.(*Error).Reason != "CLIENT_CLOSED" {
		t.Fatal(err)
	}
}

// When the context ends, the caller gets the ID and an error that says the fate is
// unknown.
func TestEnqueue_ContextEnds_ReturnsIDAndFateUnknown(t *testing.T) {
	r := startReal(t)
	c := New(r.conn)
	defer c.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	r.lose.Store(1 << 40)
	r.lost = cancel
	id, err := c.Enqueue(ctx, DurableTask{Function: "echo"})
	if id == "" || !errors.Is(err, context.Canceled) || !errors.Is(err, ErrFateUnknown) {
		t.Fatalf("%q, %v", id, err)
	}
}

// A task with its payload and result exceeds gRPC's default limit for received messages.
// It must work on a connection that the caller made, too.
func TestGet_WithPayloadAndResultAtTheLimit(t *testing.T) {
	r := startReal(t)
	c := New(r.conn)
	defer c.Close()
	payload := make([]byte, 3<<20)
	id, err := c.Enqueue(t.Context(), DurableTask{Function: "echo", Payload: payload})
	if err != nil {
		t.Fatal(err)
	}
	if out, err := c.Wait(t.Context(), id); err != nil || len(out.Result) != len(payload) {
		t.Fatalf("%d bytes, %v", len(out.Result), err)
	}
	info, err := c.Get(t.Context(), id, WithPayload())
	if err != nil || len(info.Payload) != len(payload) || len(info.Result) != len(payload) {
		t.Fatalf("%d bytes of payload, %d of result, %v", len(info.Payload), len(info.Result), err)
	}
}
