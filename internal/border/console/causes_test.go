package console

import (
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "reparto/gen/reparto/v1"
)

func TestProblems_AnotherFunctionHoldsAllSlots_NamesIt(t *testing.T) {
	minute, hour := durationpb.New(time.Minute), durationpb.New(time.Hour)
	c := (&canned{answers: []proto.Message{
		&pb.ListFunctionsResponse{Functions: []*pb.Function{{Name: "mail", Workers: 1, Queued: 9, OldestAge: minute}}},
		&pb.ListWorkersResponse{Workers: []*pb.Worker{
			{Functions: []string{"mail", "pdf"}, Running: []*pb.Running{{Function: "pdf", RunningFor: minute}}},
			{Functions: []string{"video"}, Running: []*pb.Running{{Function: "video", RunningFor: hour}}},
		}},
	}}).console(t, Options{})
	shows(t, load(t, c, ""), "pdf holds their slots, one for 60 s.", "!video holds")
}

func TestProblems_TasksAreBeingRetried_ShowsTheirError(t *testing.T) {
	for why, want := range map[string]string{"OUTAGE": "OUTAGE the bank is down", "SNOOZED": "!the bank is down"} {
		attempts := []*pb.Attempt{
			{EndTime: timestamppb.Now(), Failure: &pb.Failure{Reason: why, Message: "the bank is down"}},
		}
		c := (&canned{answers: []proto.Message{
			&pb.ListFunctionsResponse{Functions: []*pb.Function{{Name: "pay", Workers: 1, Scheduled: 1, Retried: 2}}},
			&pb.ListTasksResponse{Tasks: []*pb.Task{{TaskId: "p1", Function: "pay"}}},
			&pb.GetTaskResponse{Task: &pb.Task{TaskId: "p1", Attempts: attempts}},
		}}).console(t, Options{})
		shows(t, load(t, c, ""), want)
	}
}
