package failover

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/loop"
)

// scripted answers unary calls, which it numbers from 1.
type scripted struct {
	grpc.ClientConnInterface
	calls  atomic.Int32
	answer func(ctx context.Context, call int32) error
}

func (s *scripted) Invoke(ctx context.Context, _ string, _, _ any, _ ...grpc.CallOption) error {
	return s.answer(ctx, s.calls.Add(1))
}

func TestInvoke_FirstCallIsSlow_ReturnsTheFirstAnswer(t *testing.T) {
	const slow = 10 * time.Second
	for name, c := range map[string]struct {
		method string
		copy   codes.Code // the answer to each copy
		want   codes.Code
		calls  int32
	}{
		"a copy is refused":      {pb.TaskService_GetTask_FullMethodName, codes.NotFound, codes.NotFound, 2},
		"copies find nobody":     {pb.TaskService_GetTask_FullMethodName, codes.Unavailable, codes.OK, 3},
		"copies exceed a limit":  {pb.TaskService_Enqueue_FullMethodName, codes.ResourceExhausted, codes.OK, 3},
		"it may not be repeated": {pb.TaskService_RetryTask_FullMethodName, codes.NotFound, codes.OK, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				conn := &scripted{answer: func(ctx context.Context, call int32) error {
					if call > 1 {
						return status.Error(c.copy, "")
					}
					loop.Sleep(ctx, slow)
					return ctx.Err()
				}}
				copied := false
				err := New(conn).Invoke(t.Context(), c.method, &pb.GetTaskRequest{}, &pb.GetTaskResponse{}, Copied{To: &copied})
				if status.Code(err) != c.want || conn.calls.Load() != c.calls || copied != (c.calls > 1) {
					t.Errorf("%v after %d calls; copied: %v", err, conn.calls.Load(), copied)
				}
			})
		})
	}
}

type tasks struct {
	pb.UnimplementedTaskServiceServer
}

func (tasks) GetTask(context.Context, *pb.GetTaskRequest) (*pb.GetTaskResponse, error) {
	return &pb.GetTaskResponse{}, nil
}

func TestInvoke_ProxyAnswers404_PassesOnlyForAMethodThatHasWorked(t *testing.T) {
	balancer := grpc.NewServer()
	pb.RegisterTaskServiceServer(balancer, tasks{})
	var routes atomic.Bool
	proxy := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if routes.Load() {
			balancer.ServeHTTP(w, r)
		} else {
			http.NotFound(w, r)
		}
	}))
	proxy.Config.Protocols = new(http.Protocols)
	proxy.Config.Protocols.SetUnencryptedHTTP2(true)
	proxy.Start()
	defer proxy.Close()
	conn, err := grpc.NewClient(proxy.Listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	c := pb.NewTaskServiceClient(New(conn))
	for _, want := range []codes.Code{codes.Unimplemented, codes.OK, codes.Unavailable} {
		routes.Store(want == codes.OK)
		if _, err := c.GetTask(t.Context(), &pb.GetTaskRequest{}); status.Code(err) != want {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}
