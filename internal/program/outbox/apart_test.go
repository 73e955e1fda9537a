//go:build unix

package outbox

import (
	"context"
	"net"
	"testing"

	"google.golang.org/grpc"

	"reparto/client/admin"
	pb "reparto/gen/reparto/v1"
)

// silentHome is a balancer whose function away has its home elsewhere.
type silentHome struct {
	pb.UnimplementedTaskServiceServer
	answers chan struct{}
}

func (h silentHome) Enqueue(ctx context.Context, req *pb.EnqueueRequest) (*pb.EnqueueResponse, error) {
	resp := &pb.EnqueueResponse{}
	for _, t := range req.GetTasks() {
		away := t.GetFunction() == "away"
		if away && !req.GetShared() {
			select {
			case <-h.answers:
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}
		resp.Results = append(resp.Results, &pb.Enqueued{SendApart: away && req.GetShared()})
	}
	return resp, nil
}

func TestRelay_HomeDoesNotAnswer_OtherFunctionsContinue(t *testing.T) {
	t.Parallel()
	s, home, server := newShop(t), silentHome{answers: make(chan struct{})}, grpc.NewServer()
	pb.RegisterTaskServiceServer(server, home)
	listener := must(net.Listen("tcp", "127.0.0.1:0"))(t)
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	s.address = listener.Addr().String()
	s.enqueue("away", `{"task_id":"held"}`)
	s.relay()
	for range 2 {
		s.enqueue("f", `{}`)
		s.leaves("held")
	}
	close(home.answers)
	s.leaves("")
}

func TestRelay_KeepFirst_DropsTheLaterRow(t *testing.T) {
	t.Parallel()
	s := newShop(t).startBalancer()
	must(0, admin.New(s.client).SetFunctionLimits(t.Context(), "f", admin.FunctionLimits{OnLimit: admin.KeepFirst}))(t)
	s.enqueue("f", `{"task_id":"a","key":"k"}`)
	s.enqueue("f", `{"task_id":"b","key":"k"}`)
	s.relay()
	s.leaves("")
	if ids := s.tasks(); len(ids) != 1 || ids[0] != "a" {
		t.Errorf("got the tasks %q", ids)
	}
}

func TestRelay_UniqueValuesUnderKeepFirst_DropsOnlyTheDuplicate(t *testing.T) {
	t.Parallel()
	s := newShop(t).startBalancer()
	limits := admin.FunctionLimits{OnLimit: admin.KeepFirst, Scope: admin.ScopeCluster}
	must(0, admin.New(s.client).SetFunctionLimits(t.Context(), "f", limits))(t)
	for _, value := range []string{"a", "b", "a", "c"} {
		s.enqueue("f", `{"unique":"`+value+`"}`)
	}
	s.relay()
	s.leaves("")
	if ids := s.tasks(); len(ids) != 3 {
		t.Errorf("got the tasks %q; want 3", ids)
	}
}
