package server

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/test/testkit"
)

func beginAgain(payload string, undelivered ...string) *pb.Save {
	return &pb.Save{BeginAgain: &pb.BeginAgain{Payload: []byte(payload), Undelivered: undelivered}}
}

// nextLife begins again, and returns what the next assignment has.
func (h *handler) nextLife(payload string, undelivered ...string) *pb.Saved {
	h.Helper()
	h.must(beginAgain(payload, undelivered...))
	h.w.Finish(0, &pb.Failure{Reason: "CANCELLED", Retry: true})
	return h.resume()
}

// existed sends a message whose value is its ID.
func (h *handler) existed(id string) bool {
	h.Helper()
	resp, err := h.trySend("message", id, id)
	if err != nil {
		h.Fatal(err)
	}
	return resp.GetExisted()
}

func TestBeginAgain_AfterAllKindsOfCalls_KeepsOnlyTheInbox(t *testing.T) {
	testkit.Scale(inSimulation, onServers)(t, Options{}, func(s *outputScene) {
		h := &handler{outputScene: s}
		h.send("other", "old")
		for _, id := range []string{"read", "undelivered", "unread"} {
			h.existed(id)
		}
		h.receive(message("m/0"))
		h.receive(message("m/1"))
		h.must(&pb.Save{Journal: []byte("record"), FailedSteps: []*pb.StepFailure{{Name: "caught"}}})
		detached := childOf("detached", 1)
		detached.Detach = true
		child, undo, free := h.start(childOf("c", 1)), h.start(cleanUp("undo")), h.start(detached)
		seed := h.w.Task.GetKeySeed()

		replay := h.nextLife("second", "m/1")
		h.want([]any{replay.GetSteps(), replay.GetInputs(), h.w.Task.GetJournal()}, "[[] [] []]")
		h.want([]any{string(h.w.Task.GetPayload()), bytes.Equal(seed, h.w.Task.GetKeySeed())}, "[second false]")
		h.want(h.awaitEnd(child).GetFailure().GetReason(), "PARENT_FINISHED")
		h.want(h.awaitEnd(undo).GetFailure().GetReason(), "PARENT_SUCCEEDED")
		h.want(h.get(free).GetState(), "TASK_STATE_QUEUED")
		h.want([]any{h.existed("read"), h.existed("unread"), h.existed("new")}, "[true true false]")
		_, err := h.trySend("message", "read", "changed")
		h.wantRefusal(err, "SIGNAL_ID_CONFLICT", "another value")
		h.want(h.receive(&pb.Receive{Name: "m/0", CloseInbox: true}), "old,undelivered,unread,new")
		h.holder.work(returnsBytes, 1)
		h.want(h.start(childOf("c", 2)) == child, "false")
		h.suspend(&pb.Suspend{Children: []string{"c"}})
		h.want(len(h.resume().GetInputs()[0].GetResult()), "2")

		h.nextLife("third")
		h.want(h.existed("reopened"), "false")
		h.fail("")
		h.want([]any{string(h.awaitEnd("t").GetPayload()), h.get("t").GetFailedSteps()}, "[third []]")
		h.want([]any{h.existed("read"), h.retry("")}, "[true <nil>]")
		h.resume()
		h.want([]any{string(h.w.Task.GetPayload()), h.receive(message("m/0"))}, "[third reopened]")
	})
}

func TestBeginAgain_RepeatedOrFollowedByAnyResult_BeginsOnce(t *testing.T) {
	inSimulation(t, Options{}, func(s *outputScene) {
		h := &handler{outputScene: s}
		for life, failure := range []*pb.Failure{nil, {Reason: "DECLINED"}} {
			h.must(beginAgain(""))
			h.must(beginAgain("a repeat"))
			h.want(h.ask(&pb.Save{Steps: []*pb.Step{{Name: "late"}}}).GetError().GetReason(), "STALE_ASSIGNMENT")
			h.w.Finish(0, failure)
			h.want([]any{h.resume().GetSteps(), h.w.Task.GetPayload()}, "[[] []]")
			h.want(h.get("t").GetBegunAgain(), fmt.Sprint(life+1))
		}
	})
}

func TestBeginAgain_PayloadMark_IsReplacedWithThePayload(t *testing.T) {
	inSimulation(t, Options{}, func(s *outputScene) {
		h := &handler{outputScene: s}
		for _, mark := range []string{"123", "", "456"} {
			h.must(&pb.Save{BeginAgain: &pb.BeginAgain{Payload: []byte(`"Ada"`), PayloadMark: mark}})
			h.w.Finish(0, &pb.Failure{Reason: "CANCELLED", Retry: true})
			h.resume()
			h.want(h.w.Task.GetMetadata()[task.PayloadMark], mark)
		}
	})
}

func TestBeginAgain_PayloadTooLarge_LosesNothing(t *testing.T) {
	o := Options{}
	o.Dispatch.MaxPayload = 64 << 10
	inSimulation(t, o, func(s *outputScene) {
		h := &handler{outputScene: s}
		h.step("kept", nil)
		h.want(h.ask(beginAgain(string(make([]byte, 64<<10+1)))).GetError().GetReason(), "PAYLOAD_TOO_LARGE")
		h.want(len(h.get("t").GetSteps()), "1")
		h.nextLife(string(make([]byte, 64<<10)))
		h.step("large", make([]byte, 64<<10))
		h.suspend(sleepFor("nap", time.Second))
		h.want([]int{len(h.resume().GetSteps()), len(h.w.Task.GetPayload())}, "[2 65536]")
	})
}

func TestBeginAgain_MoreSignalsThanAnInboxHolds_StayInOrderAndBounded(t *testing.T) {
	testkit.Long(t)
	simulate(t, func(t *testing.T, at *site) {
		s := &outputScene{T: t}
		s.holder, s.door, s.at = alone(at.balancer("a", Options{}))
		s.run()
		h := &handler{outputScene: s}
		const turns, inLife = task.MaxSignals + 100, 50
		h.send("never read", "first")
		h.existed("0")
		for turn := range turns {
			h.existed(fmt.Sprint(turn + 1))
			h.want(h.receive(message(fmt.Sprint("m/", turn%inLife))), fmt.Sprint(turn))
			if (turn+1)%inLife == 0 {
				h.nextLife("")
			}
		}
		saves, err := h.holder.s.dispatch.StoredSaves(t.Context(), task.SaveNotes("t"), 0)
		h.want([]any{len(saves.Steps), len(saves.Signals), len(saves.Deleted), err}, "[0 2 1000 <nil>]")
		h.want([]bool{h.existed("4100"), h.existed("4099")}, "[true false]")
		h.want(h.receive(&pb.Receive{Name: "rest", CloseInbox: true}), "first,5100,4099")
	})
}

func TestBeginAgain_DefaultAndLongestTimeToLive_CountAnew(t *testing.T) {
	o := Options{}
	o.Dispatch.DefaultTTL, o.Dispatch.MaxTTL = 4*time.Second, 6*time.Second
	inSimulation(t, o, func(s *outputScene) {
		h := &handler{outputScene: s}
		for range 5 {
			time.Sleep(3 * time.Second)
			h.nextLife("")
			h.want(time.Until(h.get("t").GetExpireTime().AsTime()).Round(time.Second), "4s")
		}
	})
}

func TestBeginAgain_StepOfTheSameNameEmits_ReadersKeepTheEarlierData(t *testing.T) {
	inSimulation(t, Options{}, func(s *outputScene) {
		h := &handler{outputScene: s}
		for range 2 {
			item := &pb.OutputItem{Number: 1, Step: "reply", Begins: true}
			item.Content = &pb.OutputItem_Data{Data: []byte("x")}
			output := &pb.Output{Token: h.w.Task.GetToken(), Items: []*pb.OutputItem{item}}
			h.w.Frame(&pb.WorkRequest{Output: []*pb.Output{output}})
			h.nextLife("")
		}
		h.w.Finish(0, nil)
		h.awaitEnd("t")
		stream, err := h.tasks().ReadOutput(h.Context(), &pb.ReadOutputRequest{TaskId: "t"})
		h.want(err, "<nil>")
		var steps []string
		for resp, err := stream.Recv(); err == nil; resp, err = stream.Recv() {
			h.want([]any{resp.GetRestarted(), resp.GetRestartedStep()}, "[false ]")
			for _, item := range resp.GetItems() {
				steps = append(steps, item.GetStep())
			}
		}
		h.want(steps, "[reply reply~life/2]")
	})
}
