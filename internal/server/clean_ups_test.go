package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

// undoes returns the state in which its parent has ended.
var undoes = worker.Handlers{"undo": func(_ context.Context, t worker.Task) ([]byte, error) {
	return fmt.Append(nil, t.Inputs[0].Failure.State), nil
}}

func cleanUp(name string) *pb.Child {
	return &pb.Child{Name: name, OnAbort: true, Task: &pb.EnqueueTask{Function: "undo", TimeToLive: durationpb.New(time.Minute)}}
}

func TestCleanUp_ParentEnds_RunsUnlessThatHasSucceeded(t *testing.T) {
	for want, end := range map[string]func(*handler){
		"PARENT_SUCCEEDED": func(h *handler) { h.w.Finish(0, nil) },
		"FAILED":           func(h *handler) { h.fail("") },
		"CANCELLED": func(h *handler) {
			if _, err := h.door.CancelTask(h.Context(), "t"); err != nil {
				h.Fatal(err)
			}
			h.w.Finish(0, nil) // the clean-up waits for that
		},
		"EXPIRED": func(h *handler) {
			h.suspend(forMessage)
			h.w.Disconnect()
			time.Sleep(5 * time.Minute) // beyond the clean-up's own time to live
		},
	} {
		t.Run(want, func(t *testing.T) {
			o := Options{}
			o.Dispatch.DefaultTTL = 5 * time.Minute
			inSimulation(t, o, func(s *outputScene) {
				h := &handler{outputScene: s}
				h.holder.work(undoes, 1)
				id := h.start(cleanUp("release"))
				h.want(h.ask(&pb.Save{Wait: &pb.Suspend{Children: []string{"release"}}}).Error.GetReason(), "INVALID_STEP")
				h.want(h.get(id).State, "TASK_STATE_SCHEDULED")
				end(h)
				ended := h.awaitEnd(id)
				h.want(string(ended.Result)+ended.Failure.GetReason(), want)
			})
		})
	}
}

func TestCleanUp_Fails_IsAProblemWhoseCommandShowsTheCause(t *testing.T) {
	inSimulation(t, Options{}, func(s *outputScene) {
		h := &handler{outputScene: s}
		h.holder.work(worker.Handlers{"undo": func(context.Context, worker.Task) ([]byte, error) {
			return nil, worker.Fail("NO_REFUND", errors.New("the bank refuses"))
		}}, 1)
		id := h.start(cleanUp("release"))
		h.fail("")
		h.awaitEnd(id)

		resp, err := pb.NewAdminServiceClient(h.holder.conn).ListProblems(h.Context(), &pb.ListProblemsRequest{})
		at := slices.IndexFunc(resp.GetProblems(), func(p *pb.Problem) bool { return p.GetKind() == "clean_up_failed" })
		if at < 0 || resp.GetProblems()[at].GetSubject() != id {
			h.Fatalf("the list is %v, %v", resp, err)
		}
		if said := h.holder.command(resp.GetProblems()[at].GetArguments()...); !strings.Contains(said, "the bank refuses") {
			h.Errorf("the command says %s", said)
		}
	})
}

func TestRetry_RunHasCleanUps_NeedsAName(t *testing.T) {
	testkit.Scale(inSimulation, onServers)(t, Options{}, func(s *outputScene) {
		h := &handler{outputScene: s}
		h.step("price", []byte("40"))
		first := h.start(cleanUp("release"))
		h.step("reserve", nil)
		h.fail("charge")
		h.wantRefusal(h.retry(""), "CLEAN_UP_BEGUN", "reparto retry t --from reserve")
		h.wantRefusal(h.retry(""), "CLEAN_UP_BEGUN", `where it has failed, use "reparto retry t --from charge"`)
		h.wantRefusal(h.retry("reserve"), "CLEAN_UP_BEGUN", first+" has not ended")
		bulk, err := h.tasks().RetryTasks(h.Context(), &pb.RetryTasksRequest{Filter: &pb.TaskFilter{Function: "f"}})
		h.want([]any{bulk.GetChanged(), bulk.GetRefused(), bulk.GetWithCleanUps(), err}, "[0 1 1 <nil>]")
		h.holder.work(undoes, 1)
		h.awaitEnd(first)
		h.wantRefusal(h.retry("resreve"), "STEP_NOT_FOUND", "price, release, reserve")
		h.want(h.retry("reserve"), "<nil>")
		replay := h.resume()
		h.want([]any{len(replay.Steps), replay.Steps[0].Name, len(replay.Inputs)}, "[1 price 0]")
		second := h.start(cleanUp("release"))
		h.want([]any{second == first, h.start(cleanUp("release")) == second}, "[false true]")
		h.want(h.get(second).State, "TASK_STATE_SCHEDULED")
		h.fail("")
		h.want(string(h.awaitEnd(second).Result), "FAILED")
		h.want(h.retry("price"), "<nil>")
		h.want(len(h.resume().Steps), "0")
		h.fail("")
		h.want(h.retry(""), "<nil>") // it has forgotten its clean-up
	})
}

func TestRetry_FromAName_RepeatsWhatFollowed(t *testing.T) {
	testkit.Scale(inSimulation, onServers)(t, Options{}, func(s *outputScene) {
		h := &handler{outputScene: s}
		h.holder.work(returnsBytes, 1)
		h.send("message", "one", "two", "three")
		h.want(h.receive(message("m/0")), "one")
		kept := h.start(childOf("kept", 1))
		h.must(&pb.Save{Journal: []byte("record"), Steps: []*pb.Step{{Name: "from here"}}})
		h.want(h.receive(message("m/1")), "two")
		forgotten := h.start(childOf("forgotten", 2))
		h.suspend(&pb.Suspend{Children: []string{"kept", "forgotten"}})
		h.resume()
		h.want(h.receive(&pb.Receive{Name: "end", CloseInbox: true}), "three")
		h.fail("failed step")

		h.want(h.retry("failed step"), "<nil>")
		h.want(taken(h.resume().Signals), "[m/0=one m/1=two end=three]")
		h.fail("")

		h.want(h.retry("from here"), "<nil>")
		replay := h.resume()
		h.want([]any{taken(replay.Signals), len(replay.Inputs), replay.Inputs[0].TaskId == kept}, "[[m/0=one] 1 true]")
		h.want([]any{h.w.Task.JournalOutdated, h.get("t").UnreadSignals}, "[true 2]")
		h.send("message", "four") // the inbox is open again
		h.want(h.receive(&pb.Receive{Name: "end", CloseInbox: true}), "two,three,four")
		h.want(h.start(childOf("forgotten", 3)) == forgotten, "false")
		h.suspend(&pb.Suspend{Children: []string{"forgotten"}})
		h.want(len(h.resume().Inputs[1].Result), "3")
	})
}

func TestRetry_FromAWaitThatHasTimedOut_WaitsAgain(t *testing.T) {
	inSimulation(t, Options{}, func(s *outputScene) {
		h := &handler{outputScene: s}
		for _, name := range []string{"earlier", "m"} {
			h.suspend(forMessage, sleepFor(name+"~timeout", time.Second))
			h.resume()
			h.step("beside "+name, nil)
			h.receive(&pb.Receive{Name: name, Signal: "message", OrNone: true})
		}
		h.fail("m")
		h.want(h.retry("m"), "<nil>")
		h.want(len(h.resume().Steps), "4")
		h.want(h.must(&pb.Save{Wait: sleepFor("earlier~timeout", time.Second)}).Ready, "true")
		h.want(h.must(&pb.Save{Wait: sleepFor("m~timeout", time.Second)}).Ready, "false")
		h.suspend(sleepFor("m~timeout", time.Second))
		h.want(len(h.resume().Steps), "5")
	})
}
