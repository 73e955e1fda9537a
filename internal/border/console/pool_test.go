package console

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/store/memory"
)

func seconds(n time.Duration) *durationpb.Duration { return durationpb.New(n * time.Second) }

func TestFunction_PoolInTrouble_ShowsCallsWorkersAndErrors(t *testing.T) {
	lost := &pb.RecentError{Reason: "HANDLER_ERROR", ErrorType: "OSError", Message: "OSError: <b>no device</b>", WorkerId: "gpu-4", Ago: seconds(3)}
	worker := func(id string, figures *pb.WorkerFigures) *pb.Worker {
		return &pb.Worker{WorkerId: id, Node: "b", Slots: 4, FreeSlots: 1, HeldSlots: 1, Recent: []*pb.WorkerFigures{figures}}
	}
	c := (&canned{answers: []proto.Message{
		&pb.ListFunctionsResponse{Functions: []*pb.Function{{
			Name: "ocr", Calls: &pb.CallRates{Succeeded: 5, TimedOut: 3, Refused: 1.95, CallerLeft: 0.05},
			Limits: &pb.FunctionLimits{MaxRunning: 16, MaxWait: seconds(6)},
		}}},
		&pb.GetPoolResponse{
			TotalWorkers: 1000, Coverage: &pb.Coverage{Nodes: []string{"a", "b"}},
			Workers: []*pb.Worker{
				worker("gpu-4", &pb.WorkerFigures{Tasks: 9, Errors: 9, Share: 0.09, Concern: pb.Concern_CONCERN_FAILING, LastError: lost}),
				worker("gpu-2", &pb.WorkerFigures{Tasks: 4, Share: 0.004, RunTime: seconds(20), TimesMedian: 10, Concern: pb.Concern_CONCERN_SLOW}),
				worker("gpu-1", &pb.WorkerFigures{Tasks: 40, Share: 0.4, RunTime: seconds(2), TimesMedian: 1}),
			},
			Errors: []*pb.CallErrors{
				{Outcome: pb.CallOutcome_CALL_OUTCOME_FAILED, Count: 1200, FirstAgo: seconds(90), Last: lost, Node: "a"},
				{Count: 1, Last: &pb.RecentError{Reason: "WORKER_LOST", Ago: seconds(50)}, Node: "b"},
			},
		},
	}}).console(t, Options{})
	page := load(t, c, "function?name=ocr")
	shows(t, page, "max-running 16 balance round-robin max-wait 6s", "!on-limit",
		"Succeeded 50 % 5 per second Timed out 30 % 3 per second Refused 20 % 1.9 per second Caller left 0.5 % < 0.1 per second",
		"gpu-4 at b failing 2 / 4 9 % 9 of 9 – 3 s ago HANDLER_ERROR · OSError <b>no device</b>",
		"gpu-2 at b 10 × slower 2 / 4 0.4 % 0 of 4 20 s gpu-1 at b 2 / 4 40 % 0 of 40 2 s",
		"the first 3 of 1,000 workers", "Each row has the figures of the balancer that it names.",
		"HANDLER_ERROR · OSError at a Failed 1,200 in 90 s 3 s ago gpu-4 <b>no device</b> WORKER_LOST at b Tried again 1 50 s ago")
	if strings.Contains(page, "<b>no device") || strings.Count(page, `<div class="bad">`) != 2 {
		t.Errorf("a message has become markup, or other figures than the lost calls are red: %s", page)
	}
	if list := load(t, c, "functions"); !strings.Contains(list, `class="number bad" data-label="Calls that succeed"`) {
		t.Errorf("the list of functions has no red share: %s", list)
	}
}

func TestFunction_ServerAnswersWithErrors_ShowsItsStatusesAndNoSuccess(t *testing.T) {
	c := (&canned{answers: []proto.Message{&pb.ListFunctionsResponse{Functions: []*pb.Function{{
		Name: "/http/llm", Calls: &pb.CallRates{Succeeded: 2},
		HttpStatuses: []*pb.HttpStatusCount{{Status: 200, Count: 12}, {Status: 401, Count: 108}},
	}}}}}).console(t, Options{})
	shows(t, load(t, c, "function?name=/http/llm"), "Answered by the server 100 %", "200 OK 10 % 12 401 Unauthorized 90 % 108")
	list := load(t, c, "functions")
	if shows(t, list, "10 %", "!100 %"); !strings.Contains(list, `class="number bad" data-label="Calls that succeed"`) {
		t.Errorf("the list of functions has no red share: %s", list)
	}
}

func TestProblems_CallsHaveFailed_AreCountedButNeedNobody(t *testing.T) {
	balancer := &canned{answers: []proto.Message{&pb.ListFunctionsResponse{Functions: []*pb.Function{{Name: "ocr"}}}, &pb.ListProblemsResponse{FailedTasksExact: true}}}
	c, now := balancer.console(t, Options{}), time.Now()
	sample := func(r Reading) {
		now = now.Add(sampleTime)
		all := r
		r.Function = "ocr"
		c.history.add(now, Sample{All: all, Functions: []Reading{r}})
	}
	sample(Reading{Failed: 1, Calls: CallCounts{Failed: 1, WithError: 1}})
	sample(Reading{Failed: 11, Expired: 225, Calls: CallCounts{Failed: 11, Expired: 225, WithError: 676}})
	shows(t, load(t, c, ""), "Failed in the last hour 675 calls among them: 675; 0 kept", "No problems found.")
	page := load(t, c, "function?name=ocr")
	shows(t, page, "Failed in the last hour 675 calls among them: 675", "!Problems")
	if strings.Contains(page, `<div class="bad">`) {
		t.Error("the figure is red")
	}
	if !strings.Contains(page, `#call-errors">Failed in the last hour`) {
		t.Error("the figure does not lead to the errors of calls")
	}
	if points := c.history.points("ocr", lastTenMinutes); points[len(points)-1].values[failureRate] != 675/sampleTime.Seconds() {
		t.Errorf("the chart lacks the calls that have timed out: %v", points)
	}
	sample(Reading{Failed: 13, Expired: 225, Calls: CallCounts{Failed: 11, Expired: 225, WithError: 676}})
	shows(t, load(t, c, ""), "Failed in the last hour 677 calls among them: 675")
}

func TestWorker_RecentTasks_AreOnItsPageAndInTheList(t *testing.T) {
	c := (&canned{answers: []proto.Message{&pb.ListWorkersResponse{Workers: []*pb.Worker{{WorkerId: "w", Recent: []*pb.WorkerFigures{
		{Function: "ocr", Tasks: 8, Errors: 1, Share: 0.1, RunTime: seconds(8), TimesMedian: 4, Concern: pb.Concern_CONCERN_SLOW,
			LastError: &pb.RecentError{Reason: "TASK_EXPIRED", Ago: seconds(7)}},
		{Function: "sum", Tasks: 5, Share: 1, RunTime: seconds(1)},
	}}}}}}).console(t, Options{})
	shows(t, load(t, c, "worker?id=w"), "ocr 4 × slower 10 % 1 of 8 8 s 7 s ago TASK_EXPIRED sum 100 % 0 of 5 1 s")
	shows(t, load(t, c, "workers"), "w 4 × slower")
}

func TestFunction_CallerMayNotObserve_SeesNoErrorsOfCalls(t *testing.T) {
	s := open(t, memory.New(), map[string]string{"app": `submit: ["*"]`, "ops": "observe: true"})
	for name, want := range map[string]int{"app": http.StatusForbidden, "ops": http.StatusNotFound} {
		s.post("signin", "token", s.tokens[name])
		code, _, _ := s.get("function?name=ocr")
		_, _, failures := s.get("failures")
		if pointsToCalls := strings.Contains(failures, "Calls are not stored"); code != want || pointsToCalls != (name == "ops") {
			t.Errorf("%s gets %d, and a link to the errors of calls: %v", name, code, pointsToCalls)
		}
	}
}
