package server

import (
	"bytes"
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

// returnsBytes is a function whose payload says how large its result is.
var returnsBytes = worker.Handlers{"g": func(_ context.Context, t worker.Task) ([]byte, error) {
	size, err := strconv.Atoi(string(t.Payload))
	return bytes.Repeat([]byte{byte(size)}, size), err
}}

func childOf(name string, resultBytes int) *pb.Child {
	return &pb.Child{Name: name, Task: &pb.EnqueueTask{Function: "g", Payload: fmt.Append(nil, resultBytes)}}
}

// smallMessages has messages of 64 KiB, and runs of 1 MiB.
func smallMessages() (o Options) {
	o.Dispatch.MaxPayload, o.Dispatch.Balance.MaxSavedBytes = 64<<10, 1<<20
	return o
}

func TestPages_RunOutgrowsAMessage_HandlerGetsAll(t *testing.T) {
	testkit.Scale(inSimulation, onServers)(t, smallMessages(), func(s *outputScene) {
		h := &handler{outputScene: s}
		all := &pb.Suspend{}
		for i := range 20 {
			all.Children = append(all.Children, fmt.Sprint("c", i))
			h.start(childOf(all.Children[i], 20_000+i))
			h.step(fmt.Sprint("s", i), bytes.Repeat([]byte{byte(i)}, 5_000))
		}
		h.send("message", strings.Repeat("a", 50_000), strings.Repeat("b", 50_000), "c")
		h.want(len(h.receive(&pb.Receive{Name: "end", CloseInbox: true})), "100003")
		check := func(inputs []*pb.Input) {
			h.Helper()
			h.want(len(inputs), "20")
			for i, in := range inputs {
				if size := 20_000 + i; in.Name != all.Children[i] || !bytes.Equal(in.Result, bytes.Repeat([]byte{byte(size)}, size)) {
					h.Fatalf("input %d is %s, with %d bytes", i, in.Name, len(in.Result))
				}
			}
		}
		h.suspend(all)
		h.holder.work(returnsBytes, 4)
		replay := h.resume()
		check(replay.Inputs)
		h.want([]int{len(replay.Steps), len(replay.Steps[19].Value), len(replay.Signals)}, "[21 5000 3]")
		check(h.must(&pb.Save{Wait: all}).Inputs)
		if h.pages < 15 || h.pages > 25 {
			h.Errorf("%d pages for 1.1 MB", h.pages)
		}
	})
}

func TestChildren_ResultsDoNotFit_OnlyTheseFail(t *testing.T) {
	inSimulation(t, smallMessages(), func(s *outputScene) {
		h := &handler{outputScene: s}
		all := &pb.Suspend{}
		for i := range 30 {
			child := childOf(fmt.Sprint("c", i), 60_000)
			child.OmitResult = i >= 20
			all.Children = append(all.Children, child.Name)
			h.start(child)
		}
		h.suspend(all)
		h.holder.work(returnsBytes, 1)
		h.resume()
		outcomes := map[string]int{}
		for _, in := range h.must(&pb.Save{Wait: all}).Inputs {
			outcomes[fmt.Sprint(len(in.Result), in.Failure.GetReason())]++
		}
		h.want(outcomes, "map[0:10 0RESULT_TOO_LARGE:7 60000:13]")
		h.step("room for steps", make([]byte, 60_000))
		tooLarge := h.ask(&pb.Save{Steps: []*pb.Step{{Name: "too large", Value: make([]byte, 65<<10)}}})
		h.want(tooLarge.Error.GetReason(), "NOTES_TOO_LARGE")
	})
}

func TestPages_WorkerLacksThem_TaskWaitsAndSaysWhy(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		s := &outputScene{T: t}
		s.holder, s.door, s.at = alone(at.balancer("a", smallMessages()))
		s.run()
		h := &handler{outputScene: s}
		h.step("a", make([]byte, 40_000))
		h.step("b", make([]byte, 40_000))
		h.suspend(sleepFor("nap", time.Second))
		h.w.Disconnect()
		testkit.Register(t.Context(), t, h.at.conn, &pb.Register{Functions: []string{"f"}, Slots: 1, Saves: true})
		time.Sleep(2 * time.Second)
		x, err := h.tasks().ExplainTask(t.Context(), &pb.ExplainTaskRequest{TaskId: "t"})
		if x.GetState() != pb.TaskState_TASK_STATE_QUEUED || !strings.Contains(x.GetExplanation(), "lack signals and pages") {
			t.Errorf("got %v, %v", x, err)
		}
	})
}
