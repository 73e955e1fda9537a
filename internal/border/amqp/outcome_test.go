package amqp

import (
	"context"
	"net"
	"strings"
	"sync"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"reparto/client"
	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// scripted is a balancer that treats a task as its ID says: WAY.REASON.
type scripted struct {
	pb.UnimplementedTaskServiceServer
	deferred sync.Map // the IDs that were refused once
}

// Codes of the ways in which scripted refuses a task: for good, and only once.
var (
	finalCodes   = map[string]codes.Code{"invalid": codes.InvalidArgument, "taken": codes.AlreadyExists, "impossible": codes.FailedPrecondition}
	passingCodes = map[string]codes.Code{"full": codes.ResourceExhausted, "denied": codes.PermissionDenied}
)

func (s *scripted) Enqueue(_ context.Context, req *pb.EnqueueRequest) (*pb.EnqueueResponse, error) {
	resp := &pb.EnqueueResponse{}
	for _, t := range req.Tasks {
		r := &pb.Enqueued{TaskId: t.TaskId}
		way, reason, _ := strings.Cut(t.TaskId, ".")
		if code, is := finalCodes[way]; is {
			r.Error = &pb.Error{Code: int32(code), Reason: reason}
		} else if _, again := s.deferred.LoadOrStore(t.TaskId, true); !again && passingCodes[way] != codes.OK {
			r.Error = &pb.Error{Code: int32(passingCodes[way]), Reason: reason}
		}
		resp.Results = append(resp.Results, r)
	}
	return resp, nil
}

func (s *scripted) GetTask(context.Context, *pb.GetTaskRequest) (*pb.GetTaskResponse, error) {
	return &pb.GetTaskResponse{Task: &pb.Task{Function: "f"}}, nil
}

func (s *scripted) WaitTask(_ context.Context, req *pb.WaitTaskRequest) (*pb.WaitTaskResponse, error) {
	way, why, _ := strings.Cut(req.TaskId, ".")
	t := &pb.Task{TaskId: req.TaskId, State: pb.TaskState_TASK_STATE_SUCCEEDED}
	switch way {
	case "FAILED", "CANCELLED", "EXPIRED":
		t.State, t.Failure = pb.TaskState(pb.TaskState_value["TASK_STATE_"+way]), &pb.Failure{Reason: why}
	case "withheld":
		t.ContentWithheld = true
	case "missing":
		return nil, api.NewRefusal(codes.NotFound, reason.Reason(why), "")
	case "unreadable":
		return nil, api.NewRefusal(codes.FailedPrecondition, reason.Reason(why), "")
	}
	return &pb.WaitTaskResponse{Task: t, Done: true}, nil
}

// repliesByReason returns the state and the reason of the reply for each ID of scripted.
func repliesByReason() map[string][2]string {
	want := map[string][2]string{
		"withheld.": {"FAILED", "CONTENT_WITHHELD"}, "full.QUEUE_FULL": {"SUCCEEDED"}, "denied.MAY_NOT_SUBMIT": {"SUCCEEDED"},
	}
	reasons := pb.Reason(0).Descriptor().Values()
	for i := range reasons.Len() {
		reason := string(reasons.Get(i).Name())
		want["FAILED."+reason] = [2]string{"FAILED", reason}
		want["EXPIRED."+reason] = [2]string{"EXPIRED", "TASK_EXPIRED"}
		for way := range finalCodes {
			want[way+"."+reason] = [2]string{"REFUSED", reason}
		}
		if reason == "CONTEXT_ENDED" || reason == "CLIENT_CLOSED" { // the SDK ends a wait with these
			continue
		}
		want["CANCELLED."+reason] = [2]string{"CANCELLED", reason}
		state := "FAILED"
		if reason == "TASK_NOT_FOUND" || reason == "TASK_EXPIRED" {
			state = "EXPIRED"
		}
		want["missing."+reason], want["unreadable."+reason] = [2]string{state, reason}, [2]string{state, reason}
	}
	for _, reason := range []string{"MESSAGE_TOO_LARGE", "METADATA_TOO_LARGE"} { // waiting makes no room for these
		want["full."+reason] = [2]string{"REFUSED", reason}
	}
	return want
}

func TestRefused_EachReasonThatMayPass_KeepsTheMessage(t *testing.T) {
	for _, reason := range pb.Reason_name {
		for _, code := range []codes.Code{codes.Unavailable, codes.ResourceExhausted, codes.PermissionDenied, codes.Unauthenticated, codes.Internal, codes.Aborted} {
			final := code == codes.ResourceExhausted && (reason == "MESSAGE_TOO_LARGE" || reason == "METADATA_TOO_LARGE")
			if got := refused(&client.Error{Code: code, Reason: reason}) != nil; got != final {
				t.Errorf("%v, %s: final is %v", code, reason, got)
			}
		}
	}
}

func TestRun_EachReasonOfTheContract_GetsAReply(t *testing.T) {
	testkit.Long(t)
	m := openBroker(t, servers.SharedRabbitMQ(t))
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	pb.RegisterTaskServiceServer(server, &scripted{})
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(l) })
	t.Cleanup(func() { server.Stop(); serving.Wait() })

	want := repliesByReason()
	for id := range want {
		m.send(amqp.Publishing{MessageId: id, ReplyTo: m.reply})
	}
	m.has(len(want))
	m.options = func(o *Options) { o.Prefetch, o.Log = len(want), new(testkit.Output).Logger(0) }
	m.door(&balancer{t: t, address: l.Addr().String()}, "f")
	answers, err := m.ch.Consume(m.reply, "", true, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	for len(want) > 0 {
		r := testkit.Receive(t, "a reply", answers)
		state, _ := r.Headers[stateHeader].(string)
		reason, _ := r.Headers[reasonHeader].(string)
		if got := [2]string{state, reason}; got != want[r.CorrelationId] {
			t.Errorf("%s: got %v, want %v", r.CorrelationId, got, want[r.CorrelationId])
		}
		delete(want, r.CorrelationId)
	}
	m.has(0)
}
