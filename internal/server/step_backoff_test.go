package server

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
)

func TestStepBackoff_BesideOtherWaits_IsShownMovedAndCounted(t *testing.T) {
	testkit.Scale(inSimulation, onServers)(t, Options{}, func(s *outputScene) {
		h := &handler{outputScene: s}
		backoff, nap := sleepFor("charge~retry/1", time.Hour), sleepFor("nap", 3*time.Hour)
		backoff.ErrorType, backoff.ErrorMessage = "HTTPError", "503"
		h.suspend(nap, backoff, &pb.Suspend{Signal: "stop"})
		waiting := h.get("t")
		f := waiting.GetAttempts()[0].GetFailure()
		h.want([]any{waiting.GetStepBackoff(), f.GetStep(), f.GetErrorType(), f.GetMessage()}, "[true charge HTTPError 503]")
		h.wantExplained("t", "charge failed with: 503")

		move := func(delay time.Duration) (time.Duration, error) {
			req := &pb.RescheduleTaskRequest{TaskId: "t", Delay: durationpb.New(delay)}
			resp, err := h.tasks().RescheduleTask(h.Context(), req)
			return time.Until(resp.GetTask().GetRunAt().AsTime()).Round(time.Hour), err
		}
		for delay, want := range map[time.Duration]string{2 * time.Hour: "[2h0m0s <nil>]", 5 * time.Hour: "[3h0m0s <nil>]"} {
			due, err := move(delay)
			h.want([]any{due, err}, want)
		}
		all := &pb.RescheduleTasksRequest{Filter: &pb.TaskFilter{Function: "f"}, RetriesOnly: true}
		moved, err := h.tasks().RescheduleTasks(h.Context(), all)
		h.want([]any{moved.GetChanged(), err}, "[1 <nil>]")
		over := h.resume().GetSteps()
		h.want([]any{len(over), over[0].GetName(), h.holder.s.sample().All.Retried}, "[1 charge~retry/1 1]")

		h.suspend(nap)
		_, err = move(0)
		h.wantRefusal(err, "TASK_WAITING", "the end of a sleep")
	})
}

func TestGetTask_ValueOf_HasAValueBeyondTheLimitOfAll(t *testing.T) {
	inSimulation(t, Options{}, func(s *outputScene) {
		h := &handler{outputScene: s}
		h.step("first", make([]byte, 2<<20))
		h.step("second", make([]byte, 2<<20))
		req := &pb.GetTaskRequest{TaskId: "t", Steps: true, View: pb.TaskView_TASK_VIEW_FULL, ValueOf: "second"}
		resp, err := h.tasks().GetTask(h.Context(), req)
		h.want(err, "<nil>")
		steps := resp.GetTask().GetSteps()
		h.want([]int{len(steps[0].GetValue()), len(steps[1].GetValue())}, "[0 2097152]")
	})
}
