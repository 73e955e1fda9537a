package server

import (
	"context"
	"errors"
	"strings"
	"testing"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

func (h *handler) wantExplained(id, part string) {
	h.Helper()
	x, err := h.tasks().ExplainTask(h.Context(), &pb.ExplainTaskRequest{TaskId: id})
	if !strings.Contains(x.GetExplanation(), part) {
		h.Fatalf("got %q, %v; want %q", x.GetExplanation(), err, part)
	}
}

func (h *handler) retryFrom(name string, dropSignal bool) (*pb.RetryTaskResponse, error) {
	req := &pb.RetryTaskRequest{TaskId: "t", FromName: name, DropSignal: dropSignal}
	return pb.NewTaskServiceClient(h.holder.conn).RetryTask(h.Context(), req)
}

func TestRetry_FromTheFailedStepAfterACleanUp_ListsWhatMayBeUndone(t *testing.T) {
	inSimulation(t, Options{}, func(s *outputScene) {
		h := &handler{outputScene: s}
		h.holder.work(worker.Handlers{"undo": func(context.Context, worker.Task) ([]byte, error) {
			return nil, worker.Fail("STUCK", errors.New("the ticket is locked"))
		}}, 1)
		h.step("before", nil)
		undo := h.start(cleanUp("close"))
		h.step("reply/0", nil)
		h.step("reply/1", nil)
		h.fail("reply/2")
		h.awaitEnd(undo)
		h.wantExplained("t", `Its clean-up "close" has failed with STUCK: run it again with "reparto retry `+undo)
		h.wantExplained(undo, `the clean-up "close" of task t`)
		resp, err := h.retryFrom("reply/2", false)
		h.want([]any{resp.GetMaybeUndone(), err}, "[[reply/0 reply/1] <nil>]")
		h.want(len(h.resume().GetSteps()), "3")
	})
}

func TestRetry_DropSignal_TheReceiveTakesTheNext(t *testing.T) {
	testkit.Scale(inSimulation, onServers)(t, Options{}, func(s *outputScene) {
		h := &handler{outputScene: s}
		h.existed("malformed")
		h.send("other", "later")
		h.existed("good")
		h.receive(&pb.Receive{Name: "kept", Signal: "other"})
		h.step("step", nil)
		h.receive(message("m"))
		h.w.Finish(0, &pb.Failure{Reason: "STEP_VALUE_INVALID", Step: "m"})
		h.awaitEnd("t")
		h.wantExplained("t", "reparto retry t --from m --drop-signal")
		_, err := h.retryFrom("", true)
		h.wantRefusal(err, "FROM_NAME", "name the receive")
		_, err = h.retryFrom("step", true)
		h.wantRefusal(err, "STEP_NOT_FOUND", "has taken no signal")
		_, err = h.retryFrom("m", true)
		h.want(err, "<nil>")
		h.want(taken(h.resume().GetSignals()), "[kept=later]")
		h.want([]any{h.existed("malformed"), h.receive(message("m"))}, "[true good]")
		h.fail("")
		h.want(h.retry(""), "<nil>")
		h.want(taken(h.resume().GetSignals()), "[kept=later m=good]")
	})
}

func TestRetry_StepHasBegunAfterAChildsFailure_KeepsThatFailure(t *testing.T) {
	inSimulation(t, Options{}, func(s *outputScene) {
		h := &handler{outputScene: s}
		for _, name := range []string{"handled", "escaped"} {
			id := h.start(&pb.Child{Name: name, Task: &pb.EnqueueTask{Function: "unserved"}})
			_, err := h.tasks().CancelTask(h.Context(), &pb.CancelTaskRequest{TaskId: id})
			h.want(err, "<nil>")
		}
		see := func(name string) {
			testkit.Eventually(s.T, "the wait is over", func() bool {
				return h.must(&pb.Save{Wait: &pb.Suspend{Children: []string{name}}}).GetReady()
			})
		}
		see("handled")
		h.must(&pb.Save{HandlesChildren: true})
		see("escaped")
		for _, from := range []string{"", "fallback"} {
			h.fail("fallback")
			resp, err := h.retryFrom(from, false)
			h.want([]any{resp.GetKeptChildren(), err, len(h.resume().GetInputs())}, "[[handled] <nil> 1]")
		}
		counted := h.holder.s.sample().All
		h.want([]int64{counted.Failed, counted.RevivedFailed}, "[2 2]")
	})
}
