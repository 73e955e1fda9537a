package server

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/engine/account"
	"reparto/internal/test/testkit"
)

func (s *outputScene) get() *pb.Task {
	s.Helper()
	resp, err := pb.NewTaskServiceClient(s.door.conn).GetTask(s.Context(), &pb.GetTaskRequest{TaskId: "t"})
	if err != nil {
		s.Fatal(err)
	}
	return resp.GetTask()
}

// awaitExplanation waits until the task's explanation has a text.
func (s *outputScene) awaitExplanation(text string) (x *pb.ExplainTaskResponse) {
	s.Helper()
	testkit.Eventually(s.T, "the explanation has "+text, func() bool {
		x, _ = pb.NewTaskServiceClient(s.door.conn).ExplainTask(s.Context(), &pb.ExplainTaskRequest{TaskId: "t"})
		return strings.Contains(x.GetExplanation(), text)
	})
	return x
}

func (s *outputScene) awaitRunningStep(want *pb.StepTry) {
	s.Helper()
	testkit.Eventually(s.T, "the running step is "+want.String(), func() bool {
		return proto.Equal(s.get().GetRunningStep(), want)
	})
}

func (s *outputScene) reportStep(name string, try int32, lastError string) {
	s.Helper()
	step := &pb.RunningStep{Token: s.w.Task.GetToken(), Name: name, TryNumber: try, LastError: lastError}
	s.w.Frame(&pb.WorkRequest{RunningSteps: []*pb.RunningStep{step}})
}

func TestRunningStep_Reported_IsShownUntilItEnds(t *testing.T) {
	testkit.Scale(inSimulation, onServers)(t, Options{}, func(s *outputScene) {
		s.reportStep("charge", 1, "")
		s.awaitRunningStep(&pb.StepTry{Name: "charge", TryNumber: 1})
		s.awaitExplanation("It is in the step charge.")
		s.reportStep("", 0, "")
		s.awaitRunningStep(nil)

		s.reportStep(strings.Repeat("€", 50), 2, strings.Repeat("e", 2000))
		s.w.Frame(&pb.WorkRequest{Progress: []*pb.Progress{{Token: s.w.Task.GetToken(), Percent: 5, Message: "begun"}}})
		s.wantProgress("5% begun")
		cut := &pb.StepTry{Name: strings.Repeat("€", 42), TryNumber: 2, LastError: strings.Repeat("e", 1024)}
		s.awaitRunningStep(cut)
		if x := s.awaitExplanation("try 2; the try before failed with: eee"); !proto.Equal(x.GetRunningStep(), cut) {
			s.Errorf("the explanation has the step %v", x.GetRunningStep())
		}

		s.w.Finish(0, &pb.Failure{Retry: true})
		s.w.AwaitTask()
		if step := s.get().GetRunningStep(); step != nil {
			s.Errorf("the next attempt is in the step %v", step)
		}
	})
}

func TestFailedStep_OfAttemptsAndOutcome_IsStoredAndExplained(t *testing.T) {
	testkit.Scale(inSimulation, onServers)(t, Options{}, func(s *outputScene) {
		s.w.Finish(0, &pb.Failure{Retry: true, RetryAfterMs: time.Hour.Milliseconds(), Step: "reserve"})
		s.awaitExplanation("failed with HANDLER_ERROR in the step reserve.")
		_, err := pb.NewTaskServiceClient(s.door.conn).RescheduleTask(s.Context(), &pb.RescheduleTaskRequest{TaskId: "t"})
		if err != nil {
			s.Fatal(err)
		}
		s.w.AwaitTask()
		s.w.Finish(0, &pb.Failure{Message: "declined", Step: "charge" + strings.Repeat("x", 200)})
		name := "charge" + strings.Repeat("x", 122)
		s.awaitExplanation("(declined) in the step " + name + ";")
		got := s.get()
		first, last := got.GetAttempts()[0].GetFailure(), got.GetAttempts()[1].GetFailure()
		if first.GetStep() != "reserve" || last.GetStep() != name || got.GetFailure().GetStep() != name {
			s.Errorf("the task is %v", got)
		}
		list, err := pb.NewTaskServiceClient(s.door.conn).ListTasks(s.Context(), &pb.ListTasksRequest{})
		if err != nil || len(list.GetTasks()) != 1 || list.GetTasks()[0].GetFailure().GetStep() != name {
			s.Errorf("the listing is %v, %v", list, err)
		}
	})
}

func TestExplain_SleepOfAnSDK_NamesItsCall(t *testing.T) {
	for sleep, want := range map[string]string{
		"charge~retry/2": "The step charge waits for its next try, after try 2 has failed. It sleeps until",
		"ask~timeout/2":  "It waits for ask, with a timeout. It sleeps until",
	} {
		t.Run(sleep, func(t *testing.T) {
			inSimulation(t, Options{}, func(s *outputScene) {
				a := s.w.Task
				waits := []*pb.Suspend{{SleepName: sleep, SleepMs: 60_000}, {SleepName: "later~timeout", SleepMs: 90_000}}
				result := &pb.TaskResult{TaskId: "t", Attempt: a.GetAttempt(), Token: a.GetToken(), Suspend: waits}
				result.Failure = &pb.Failure{Reason: "CANCELLED", Retry: true}
				s.w.Frame(&pb.WorkRequest{TaskResults: []*pb.TaskResult{result}})
				s.awaitExplanation(want)
			})
		})
	}
}

func TestRunningStep_Memory_IsCountedUntilTheAssignmentEnds(t *testing.T) {
	inSimulation(t, Options{}, func(s *outputScene) {
		counted := func() int { return s.holder.s.dispatch.Account().Usage()[account.Attempts] }
		s.reportStep("charge", 2, strings.Repeat("e", 1000))
		testkit.Eventually(s.T, "the step is counted", func() bool { return counted() > 1000 })
		s.w.Disconnect()
		testkit.Eventually(s.T, "the step is freed", func() bool { return counted() < 1000 })
	})
}
