package e2e

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/test/testkit"
)

// smallMachine is a balancer with default options in a group with 256 MiB of memory.
type smallMachine struct {
	*balancer
	group *cgroup
}

func startSmallMachine(t *testing.T) *smallMachine {
	t.Helper()
	g := newCgroup(t, 256<<20)
	command := g.command(binaries.Path(t, "balancer"), "--grpc", "127.0.0.1:0", "--legacy-clients", "", "--legacy-workers", "", "--store", "file:"+t.TempDir())
	b := &balancer{t: t, Process: start(t, command[0], command[1:]...)}
	b.grpc = b.WaitLine(`listening for gRPC.*address=(\S+)`)[1]
	b.conn = dial(t, b.grpc)
	t.Cleanup(func() { t.Logf("the balancer used up to %s", g.most()) })
	return &smallMachine{b, g}
}

// works fails the test unless the balancer is running and completes tasks of both
// kinds, including the largest.
func (m *smallMachine) works() {
	m.t.Helper()
	select {
	case <-m.Done:
		m.t.Fatalf("the balancer died: %v; it used up to %s", m.Cmd.ProcessState, m.group.most())
	default:
	}
	startWorker(m.t, m.balancer, "good")
	tasks := pb.NewTaskServiceClient(m.conn)
	ctx, cancel := context.WithTimeout(m.t.Context(), testkit.Patience)
	defer cancel()
	testkit.Eventually(m.t, "a large task runs", func() bool {
		resp, err := tasks.Submit(ctx, &pb.SubmitRequest{Function: "echo", Payload: make([]byte, task.DefaultMaxPayload)})
		if err != nil && status.Code(err) != codes.ResourceExhausted {
			m.t.Fatal(err)
		}
		return err == nil && len(resp.GetResult()) == task.DefaultMaxPayload
	})
	resp, err := tasks.Enqueue(ctx, &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{{Function: "sum", Payload: []byte("1,2")}}})
	if err != nil || resp.GetResults()[0].GetError() != nil {
		m.t.Fatalf("Enqueue: %v, %v", resp, err)
	}
	done, err := tasks.WaitTask(ctx, &pb.WaitTaskRequest{TaskId: resp.GetResults()[0].GetTaskId()})
	if err != nil || string(done.GetTask().GetResult()) != "3" {
		m.t.Errorf("WaitTask: %v, %v", done, err)
	}
}

// atOnce makes n calls concurrently. Each must succeed, be refused with a time for the
// next attempt, or wait until ctx ends.
func (m *smallMachine) atOnce(ctx context.Context, n int, method string, request []byte) {
	var mu sync.Mutex
	var calls sync.WaitGroup
	count := map[codes.Code]int{}
	for range n {
		calls.Go(func() {
			st := status.Convert(m.conn.Invoke(ctx, "/reparto.v1.TaskService/"+method, request, &emptypb.Empty{},
				grpc.ForceCodecV2(encoded{encoding.GetCodecV2("proto")})))
			mu.Lock()
			defer mu.Unlock()
			count[st.Code()]++
			switch st.Code() {
			case codes.OK, codes.DeadlineExceeded:
			case codes.ResourceExhausted:
				if !hasRetryInfo(st) {
					m.t.Errorf("%s: a refusal does not say when to try again: %v", method, st)
				}
			default:
				m.t.Errorf("%s: %v", method, st)
			}
		})
	}
	calls.Wait()
	m.t.Logf("%d calls of %s: %v", n, method, count)
}

func hasRetryInfo(st *status.Status) bool {
	for _, d := range st.Details() {
		if r, ok := d.(*errdetails.RetryInfo); ok && r.GetRetryDelay().AsDuration() > 0 {
			return true
		}
	}
	return false
}

// encoded is a codec for requests that are already encoded, so that many calls can send
// the same large request cheaply.
type encoded struct{ encoding.CodecV2 }

func (e encoded) Marshal(v any) (mem.BufferSlice, error) {
	if raw, ok := v.([]byte); ok {
		return mem.BufferSlice{mem.SliceBuffer(raw)}, nil
	}
	return e.CodecV2.Marshal(v)
}

func encode(t *testing.T, m proto.Message) []byte {
	t.Helper()
	raw, err := proto.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	return raw
}

// backlog enqueues small tasks that no worker accepts, almost up to the limit.
func (m *smallMachine) backlog() {
	m.t.Helper()
	p := startIn(m.t, strings.NewReader(strings.Repeat("x\n", 80_000)), "client", "--balancer", m.grpc, "enqueue", "nobody", "-")
	if code := p.Exit(); code != 0 {
		m.t.Fatalf("the client ended with code %d", code)
	}
}

// slowPeers starts clients that send tasks and never read outcomes, and workers that
// never read tasks. It returns when they can't send any more.
func (m *smallMachine) slowPeers(ctx context.Context) {
	const peers, tasks = 20, 50
	payload := make([]byte, 1<<20)
	var sending sync.WaitGroup
	for range peers {
		conn := dial(m.t, m.grpc)
		sending.Go(func() {
			stream, err := pb.NewWorkerServiceClient(conn).Work(ctx)
			if err == nil {
				err = stream.Send(&pb.WorkRequest{Register: &pb.Register{Functions: []string{"slow"}, Slots: 100}})
			}
			if err != nil {
				m.t.Error(err)
			}
		})
		for _, function := range []string{"echo", "slow"} {
			sending.Go(func() {
				stream, err := pb.NewTaskServiceClient(conn).SubmitStream(ctx)
				for i := 0; i < tasks && err == nil; i++ { // until the balancer ends the stream, which it may do
					err = stream.Send(&pb.SubmitStreamRequest{Tasks: []*pb.StreamTask{{Number: uint64(i), Function: function, Payload: payload}}})
				}
			})
		}
	}
	sending.Wait()
}

// A balancer with default options and 256 MiB survives clients that send much more than
// that at once. Calls that do not fit wait within their deadline or are refused.
func TestBalancer_In256MiB_OutlivesFloodOfLargeMessages(t *testing.T) { // not in parallel: it takes all processors
	testkit.Long(t)
	m := startSmallMachine(t)
	m.backlog()
	startWorker(t, m.balancer, "quick", "--functions", "echo")
	payload := make([]byte, task.DefaultMaxPayload)
	batch := &pb.EnqueueRequest{}
	for range 5 { // the maximum for one message
		batch.Tasks = append(batch.Tasks, &pb.EnqueueTask{Function: "echo", Payload: payload})
	}
	calls := map[string][]byte{
		"Submit": encode(t, &pb.SubmitRequest{Function: "echo", Payload: payload}), "Enqueue": encode(t, batch),
	}
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Scale(3*time.Second, 20*time.Second))
	defer cancel()
	var flood sync.WaitGroup
	flood.Go(func() { m.slowPeers(ctx) })
	for method, request := range calls {
		flood.Go(func() { m.atOnce(ctx, 100, method, request) })
	}
	flood.Wait()
	cancel()
	m.works()
}
