package server

import (
	"slices"
	"testing"
	"time"

	pb "reparto/gen/reparto/v1"
)

func TestReceive_SeveralNames_TakesTheOldest(t *testing.T) {
	inSimulation(t, Options{}, func(s *outputScene) {
		h := &handler{outputScene: s}
		either := []string{"approve", "reject"}
		h.suspend(&pb.Suspend{Signals: either})
		h.want(h.get("t").GetAwaitedSignals(), "[approve reject]")
		h.send("other", "x")
		h.send("reject", "no")
		h.resume()
		h.send("approve", "yes")
		h.want(h.receive(&pb.Receive{Name: "first", Signals: either}), "no")
		h.want(h.receive(&pb.Receive{Name: "second", Signals: either}), "yes")
		h.want(h.receive(&pb.Receive{Name: "third", Signals: either}), "-")
		for _, names := range [][]string{nil, {"a", ""}, slices.Repeat(either, 51)} {
			refusal := h.ask(&pb.Save{Receive: &pb.Receive{Name: "bad", Signals: names}}).GetError()
			h.want(refusal.GetReason(), "INVALID_STEP")
		}
	})
}

func TestReceive_TimeoutIsOver_TakesOnlyASignalThatCameBefore(t *testing.T) {
	inSimulation(t, Options{}, func(s *outputScene) {
		h := &handler{outputScene: s}
		h.must(&pb.Save{Wait: sleepFor("limit", time.Second)})
		h.send("message", "in time")
		time.Sleep(2 * time.Second)
		h.send("message", "late")
		h.want(h.receive(&pb.Receive{Name: "first", Signal: "message", Timeout: "limit"}), "in time")
		h.want(h.receive(&pb.Receive{Name: "second", Signal: "message", Timeout: "limit"}), "")
		h.want(h.receive(&pb.Receive{Name: "third", Signal: "message", Timeout: "not begun"}), "late")
	})
}

func TestPoll_WaitsOfAllKinds_HaveTheirEndsAlsoInTheAssignment(t *testing.T) {
	inSimulation(t, Options{}, func(s *outputScene) {
		h := &handler{outputScene: s}
		forChild, nap := &pb.Suspend{Children: []string{"c"}}, sleepFor("nap", time.Second)
		poll := &pb.Save{Poll: []*pb.Suspend{sleepFor("unknown", 0), forMessage, {Signal: "other"}, nap, forChild}}
		h.start(childOf("c", 1))
		h.must(&pb.Save{Wait: nap})
		h.want(h.must(poll).GetEndUs(), "[0 0 0 0 0]")
		h.suspend(forChild)
		h.send("message", "first")
		h.send("other", "at the same time")
		time.Sleep(2 * time.Second)
		h.holder.work(returnsBytes, 1)
		replay := h.resume()
		ends := slices.Compact(h.must(poll).GetEndUs())
		h.want([]any{len(ends), ends[0], slices.IsSorted(ends)}, "[5 0 true]")
		slept, child := replay.GetSteps()[0], replay.GetInputs()[0]
		h.want([]bool{slept.GetEndUs() == ends[3], child.GetEndUs() == ends[4], child.GetUnseen()}, "[true true true]")
		h.suspend(sleepFor("later", time.Second))
		h.want(h.resume().GetInputs()[0].GetUnseen(), "false")
	})
}
