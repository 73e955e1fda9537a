package api_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/store/memory"
)

// repeatedCall is a call that changes the store, and that its caller repeats at another balancer.
type repeatedCall struct {
	request proto.Message
	between proto.Message // is sent before the repeat; may be nil
	answer  codes.Code    // to the repeat, while the store works
}

func repeatedCalls() []repeatedCall {
	cancel, later := &pb.CancelTaskRequest{TaskId: "waiting"}, durationpb.New(2*time.Hour)
	retry := &pb.RetryTaskRequest{TaskId: "cancelled"}
	job := &pb.EnqueueTask{TaskId: "new", Function: "g"}
	yearly := &pb.Schedule{ScheduleId: "new", Cron: []string{"@yearly"}, Task: &pb.EnqueueTask{Function: "g"}}
	past := timestamppb.New(time.Now().Add(-time.Hour))
	return []repeatedCall{
		{request: &pb.RunTaskRequest{Task: job, Wait: durationpb.New(1)}, between: &pb.CancelTaskRequest{TaskId: "new"}},
		{request: cancel},
		{request: &pb.AnswerTaskRequest{TaskId: "manual", Result: []byte("yes")}},
		{request: &pb.SendSignalRequest{TaskId: "waiting", Name: "go", SignalId: "1"}},
		{request: &pb.SendSignalRequest{TaskId: "waiting", Name: "go", SignalId: "1"}, between: cancel},
		{request: retry, answer: codes.FailedPrecondition},
		{request: &pb.RepairTaskRequest{Retry: retry}, answer: codes.FailedPrecondition},
		{request: &pb.RescheduleTaskRequest{TaskId: "waiting", Delay: later}, between: cancel, answer: codes.FailedPrecondition},
		{request: &pb.DeleteTaskRequest{TaskId: "cancelled"}, answer: codes.NotFound},
		{request: &pb.CancelTasksRequest{Filter: allOfF}},
		{request: &pb.RetryTasksRequest{Filter: allOfF}},
		{request: &pb.RescheduleTasksRequest{Filter: allOfF, Delay: later}},
		{request: &pb.DeleteTasksRequest{Filter: allOfF}},
		{request: &pb.PauseFunctionRequest{Function: "f"}},
		{request: &pb.ResumeFunctionRequest{Function: "f"}},
		{request: &pb.SetFunctionLimitsRequest{Function: "f", Limits: &pb.FunctionLimits{MaxRunning: 1}}},
		{request: &pb.UpdateFunctionLimitsRequest{Function: "f", Limits: &pb.FunctionLimits{MaxRunning: 1}}},
		{request: &pb.PutScheduleRequest{Schedule: yearly}},
		{request: &pb.PutScheduleRequest{Schedule: yearly, IfVersion: -1}, answer: codes.Aborted},
		{request: &pb.DeleteScheduleRequest{ScheduleId: "s"}, answer: codes.NotFound},
		{request: &pb.PauseScheduleRequest{ScheduleId: "s"}},
		{request: &pb.ResumeScheduleRequest{ScheduleId: "s"}},
		{request: &pb.TriggerScheduleRequest{ScheduleId: "s", RequestId: "1"}},
		{request: &pb.BackfillScheduleRequest{ScheduleId: "s", FromTime: past, ToTime: timestamppb.Now()}},
	}
}

var changingServices = []*grpc.ServiceDesc{
	&pb.TaskService_ServiceDesc, &pb.AdminService_ServiceDesc, &pb.ScheduleService_ServiceDesc,
}

func methodOf(request proto.Message) string {
	return strings.TrimSuffix(string(proto.MessageName(request).Name()), "Request")
}

// invoke calls the method that takes this request, and discards the response.
func (h *house) invoke(request proto.Message) error {
	name := methodOf(request)
	service := slices.IndexFunc(changingServices, func(s *grpc.ServiceDesc) bool {
		return slices.ContainsFunc(s.Methods, func(m grpc.MethodDesc) bool { return m.MethodName == name })
	})
	return h.conn.Invoke(h.t.Context(), "/"+changingServices[service].ServiceName+"/"+name, request, &emptypb.Empty{})
}

func (h *house) mustInvoke(request proto.Message) {
	h.t.Helper()
	if err := h.invoke(request); err != nil {
		h.t.Fatalf("%s: %v", methodOf(request), err)
	}
}

// The second balancer can't tell whether a standby has what the first one has written.
func TestRepeatedCall_StoreConfirmsNoWrite_GetsNoFinalAnswer(t *testing.T) {
	for i, c := range repeatedCalls() {
		t.Run(fmt.Sprint(methodOf(c.request), "/", c.answer), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { repeatedCalls()[i].check(t) }) // with the times of the bubble
		})
	}
}

func (c repeatedCall) check(t *testing.T) {
	shared := memory.New()
	store := &memberStore{Store: shared.Share()}
	first, second := serveMember(t, &memberStore{Store: shared}, []string{"waiting", "cancelled"}), serveMember(t, store, nil)
	first.mustInvoke(&pb.CancelTaskRequest{TaskId: "cancelled"})
	first.graph(&pb.EnqueueTask{TaskId: "manual", Function: "ask", Manual: true})
	first.mustInvoke(&pb.PutScheduleRequest{
		Schedule: &pb.Schedule{ScheduleId: "s", Cron: []string{"0 0 1 6 *"}, Task: &pb.EnqueueTask{Function: "g"}},
	})
	first.mustInvoke(c.request)
	if c.between != nil {
		first.mustInvoke(c.between)
	}

	store.failing.Store("Write")
	wants(t, second.invoke(c.request), refused{code: codes.Unavailable, reason: "STORE_UNAVAILABLE", retry: true})

	store.failing.Store("")
	time.Sleep(5 * time.Second)
	if err := second.invoke(c.request); status.Code(err) != c.answer {
		t.Errorf("once the store works, the answer is %v, want %v", err, c.answer)
	}
}

func TestRepeatedCalls_EachMethodThatChangesTheStore_IsAmongThem(t *testing.T) {
	others := []string{
		"Get", "List", "Wait", "Explain", "Preview", // they only read
		"DrainWorker", "ReportTextPeers", "CreateCheckpoint", // they store no change
		"Submit", "Enqueue", // the dispatcher confirms their repeats; RunTask stands for them
	}
	for _, service := range changingServices {
		for _, m := range service.Methods {
			isOther := slices.ContainsFunc(others, func(prefix string) bool { return strings.HasPrefix(m.MethodName, prefix) })
			isCalled := func(c repeatedCall) bool { return methodOf(c.request) == m.MethodName }
			if !isOther && !slices.ContainsFunc(repeatedCalls(), isCalled) {
				t.Errorf("%s: end it with confirmAnswer, and add it to repeatedCalls", m.MethodName)
			}
		}
	}
}
