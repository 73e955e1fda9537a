package server

import (
	"strings"
	"testing"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/output"
	"reparto/internal/test/testkit"
)

// save saves a step, so that later attempts continue the output.
func (s *outputScene) save(step string) {
	s.Helper()
	save := &pb.Save{Token: s.w.Task.GetToken(), Number: 1, Steps: []*pb.Step{{Name: step}}}
	s.w.Frame(&pb.WorkRequest{Saves: []*pb.Save{save}})
	s.w.Await("the answer to a save", func(f *pb.WorkResponse) bool { return len(f.GetSaved()) > 0 })
}

// wantFromEachItem checks the lines of a finished task, for a new reader and for one that resumes after each item.
func (s *outputScene) wantFromEachItem(lines ...string) {
	s.Helper()
	s.read("").Want(lines...)
	for i, line := range lines {
		if position, _, _ := strings.Cut(line, " "); strings.Contains(position, ":") {
			s.read(position).Want(lines[i+1:]...)
		}
	}
}

func TestOutput_OnlyStepWithDataRunsAgain_RestartsAll(t *testing.T) {
	testkit.Scale(inSimulation, onServers)(t, Options{}, func(s *outputScene) {
		live := s.follow("")
		s.save("search")
		s.w.Send(1, "log begun", "reply>> Your", "reply> parcel")
		s.w.Finish(3, &pb.Failure{Retry: true})
		s.w.AwaitTask()
		s.w.Send(1, "log again", "reply>> Your", "reply>> My", "reply> parcel", "next>> Bye")
		s.w.AwaitAck(5)
		lines := []string{
			"1:1 log begun", "1:2 reply>> Your", "1:3 reply> parcel", "2:1 log again",
			"restarted", "restarted reply", "2:2 reply>> Your",
			"restarted", "restarted reply", "2:3 reply>> My", "2:4 reply> parcel", "2:5 next>> Bye", "SUCCEEDED",
		}
		s.follow("1:3").Want(lines[3 : len(lines)-1]...)
		s.w.Finish(5, nil)
		live.Want(lines...)
		s.wantFromEachItem(lines...)
		s.follow("", pb.OutputKind_OUTPUT_KIND_LOG).Want("1:1 log begun", "2:1 log again", "SUCCEEDED")
	})
}

func TestOutput_StepRunsAgainBesideOtherData_RestartsOnlyThatStep(t *testing.T) {
	for name, other := range map[string]string{"step": "search>> found", "no step": "found"} {
		t.Run(name, func(t *testing.T) {
			inSimulation(t, Options{}, func(s *outputScene) {
				s.w.Send(1, other, "a>> 1", "b>> 2", "a> 3")
				s.save("search")
				s.w.Finish(4, &pb.Failure{Retry: true})
				s.w.AwaitTask()
				s.w.Send(1, "b>> 4", "a>> 5", "b> 6")
				s.w.Finish(3, nil)
				lines := []string{
					"1:1 " + other, "1:2 a>> 1", "1:3 b>> 2", "1:4 a> 3",
					"restarted b", "2:1 b>> 4", "restarted a", "2:2 a>> 5", "2:3 b> 6", "SUCCEEDED",
				}
				s.follow("").Want(lines...)
				s.wantFromEachItem(lines...)
			})
		})
	}
}

func TestOutput_AttemptBeginsAnew_ForgetsEarlierSteps(t *testing.T) {
	inSimulation(t, Options{}, func(s *outputScene) {
		s.w.Send(1, "outside", "a>> 1")
		s.w.Finish(2, &pb.Failure{Retry: true})
		s.w.AwaitTask()
		s.w.Send(1, "log again", "a>> 2", "a>> 3")
		s.w.Finish(3, nil)
		lines := []string{
			"1:1 outside", "1:2 a>> 1", "restarted", "2:1 log again", "2:2 a>> 2",
			"restarted", "restarted a", "2:3 a>> 3", "SUCCEEDED",
		}
		s.follow("").Want(lines...)
		s.wantFromEachItem(lines...)
	})
}

func TestOutput_ResumedAfterItemsThatAreNoLongerKept_RestartsOnlyTheStep(t *testing.T) {
	o := Options{Dispatch: dispatch.Options{Output: output.Options{MaxTask: output.MaxItem}}}
	inSimulation(t, o, func(s *outputScene) {
		large := "b> " + strings.Repeat("x", output.MaxItem)
		for i, text := range []string{"a>> 1", large, large, "b>> 2", "a>> 3"} {
			s.w.Send(uint64(i+1), text)
			s.w.AwaitAck(uint64(i + 1))
		}
		s.w.Finish(5, nil)
		s.follow("1:5").Want("SUCCEEDED")
		s.read("1:3").Want("restarted b", "1:4 b>> 2", "restarted a", "1:5 a>> 3", "SUCCEEDED")
	})
}

func TestOutputEvents_StepRunsAgain_NameIt(t *testing.T) {
	s := withHTTP(t, Options{})
	s.w.Finish(4, &pb.Failure{Retry: true})
	s.w.AwaitTask()
	s.w.Send(1, "a>> 1", "a>> 2", "b>> \xff", "a>> 3")
	s.w.AwaitAck(4)
	event := func(id, name, data string) string {
		return "id: " + id + "\nevent: " + name + "\ndata: " + data + "\n\n"
	}
	const restart = `{"attempt":3,"step":"a"}`
	s.wantEvents("?follow=false", "3:1",
		event("3:1", "restarted_step", restart), event("3:1", "restarted", restart),
		event("3:2", "data", `{"text":"2","step":"a"}`), event("3:3", "data", `{"base64":"/w==","step":"b"}`),
		event("3:3", "restarted_step", restart), event("3:4", "data", `{"text":"3","step":"a"}`))
}
