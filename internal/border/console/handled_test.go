package console

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/store/memory"
	"reparto/internal/store/storetest"
)

// plain returns a task that has ended a minute ago, as a child if parent is not nil.
func plain(function string, state task.State, why string, parent *task.Record) *task.Record {
	now := time.Now()
	r := &task.Record{
		Task:  task.Task{ID: function, Function: function, MaxAttempts: 1, Deadline: now.Add(time.Hour)},
		State: state, Enqueued: now.Add(-time.Hour), Finished: now.Add(-time.Minute), ForgetAt: now.Add(time.Hour),
	}
	r.Durable, r.Outcome.State = &task.Durable{TTL: time.Hour}, state
	if why != "" {
		r.Outcome.Failure = &task.Failure{Reason: why}
	}
	if parent != nil {
		r.ID = task.ChildID(parent.ID, parent.Enqueued, function)
		r.Durable.Run = &task.Run{Parent: task.Parent{ID: parent.ID, Enqueued: parent.Enqueued, Name: function, Depth: 1}}
	}
	return r
}

func openWithRuns(t *testing.T) *site {
	t.Helper()
	good, bad := plain("good", task.Succeeded, "", nil), plain("bad", task.Failed, "DEPENDENCY_FAILED", nil)
	middle := plain("middle", task.Failed, "DEPENDENCY_FAILED", good)
	detached := plain("detached", task.Failed, "BUG", good)
	detached.Durable.Run.Parent.Detached = true
	store := memory.New()
	for _, r := range []*task.Record{
		good, bad, middle, detached, plain("nested", task.Failed, "BUG", middle), plain("broken", task.Failed, "BUG", bad),
		plain("rejected", task.Failed, "REJECTED", good), plain("unanswered", task.Expired, "", good),
		plain("unneeded", task.Cancelled, "PARENT_SUCCEEDED", good),
	} {
		storetest.Write(t, store, storetest.New(r))
	}
	return open(t, store, nil)
}

func TestFailures_HandledByAParent_AreLeftOut(t *testing.T) {
	s := openWithRuns(t)
	for _, path := range []string{"", "failures"} {
		_, _, page := s.get(path)
		shows(t, page, "bad", "broken", "detached", "!rejected", "!unanswered", "!middle", "!nested", "!unneeded")
	}
	_, _, page := s.get("failures?function=broken")
	shows(t, page, "broken BUG 1", "!detached")
	_, _, page = s.get("failures?function=rejected")
	shows(t, page, "No task that matches has failed.")
}

func TestRetry_FailedChildren_RetriesTheirRunsOnce(t *testing.T) {
	s := openWithRuns(t)
	_, _, page := s.get("bulk?do=retry&function=nested")
	shows(t, page, "No task that matches")
	_, _, page = s.get("bulk?do=retry&id=bad")
	shows(t, page, "queued again: 1.", "!Runs that would", "!left out")
	_, _, page = s.get("bulk?do=retry&state=FAILED&function=broken")
	shows(t, page, "with their runs: 1. Runs that would be retried: 1.", "!left out")
	_, _, page = s.post("bulk", "do", "retry", "state", "FAILED", "function", "broken")
	shows(t, page, "Tasks queued again: 1.", "!left out")
	_, _, page = s.get("tasks?function=bad")
	shows(t, page, "Queued 1")
}

func TestTasks_RunThatExpiredInAWait_DidNotWaitToRun(t *testing.T) {
	store, r := memory.New(), plain("chat", task.Expired, "", nil)
	r.HasSaves, r.Durable.Run = true, &task.Run{Names: 1}
	storetest.Write(t, store, storetest.New(r))
	_, _, page := open(t, store, nil).get("tasks")
	shows(t, page, "passed during a wait", "!waited to run")
}

func TestTasks_Children_AreListedOnRequest(t *testing.T) {
	s := openWithRuns(t)
	for query, want := range map[string]string{
		"": "All 2 ", "children=true": "All 9 ", "parent=bad": "All 1 ", "no_parent=true": "All 2 ",
		"function=broken": "matches. Show child tasks",
	} {
		_, _, page := s.get("tasks?" + query)
		shows(t, page, want)
	}
}

func TestFind_AnyText_FindsEachMeaningAndNeverFails(t *testing.T) {
	store := memory.New()
	storetest.Write(t, store, ended("order-17", "mail", task.Failed, 0))
	s := open(t, store, nil)
	s.enqueue("", &pb.EnqueueTask{TaskId: "t", Function: "images.scale", Key: "Acme Ltd"})
	for text, want := range map[string]string{
		"order-": "Id begins with: order- mail order-17", "order-17": "mail order-17", "mail": "Function: mail mail",
		"Acme Ltd": "Key: Acme Ltd images.scale", "KeyError": "Type of error: KeyError mail", "SCALE": "Functions images.scale",
		"": "Nothing was found", nasty: "Nothing was found", "\xff\x00": "Nothing was found",
		strings.Repeat("é", 2000): "Nothing was found",
	} {
		code, _, page := s.get("find?q=" + url.QueryEscape(text))
		if shows(t, page, want); code != http.StatusOK || strings.Contains(page, "<script>alert") {
			t.Errorf("%.20q: status %d, or markup", text, code)
		}
	}
}

func TestFilter_HiddenCharacters_AreQuotedAndStillMatch(t *testing.T) {
	store, r := memory.New(), full("odd", task.Failed)
	r.Outcome.Failure.ErrorType = "Key\x1b\u202eError"
	storetest.Write(t, store, storetest.New(r))
	s := open(t, store, nil)
	for _, value := range []string{r.Outcome.Failure.ErrorType, `"Key\x1b\u202eError"`} {
		for path, want := range map[string]string{"tasks?": "All 1 ", "bulk?do=delete&": "deleted: 1."} {
			_, _, page := s.get(path + "error_type=" + url.QueryEscape(value))
			if shows(t, page, want); strings.ContainsAny(page, "\x1b\u202e") {
				t.Errorf("%s echoes %q", path, value)
			}
		}
	}
}

func TestActions_RunNowAndSignal_NeedTheirRights(t *testing.T) {
	s := open(t, memory.New(), map[string]string{"shop": "submit: ['*'], answer: [f]", "watcher": "observe: true"})
	s.enqueue("shop", &pb.EnqueueTask{TaskId: "t", Function: "f", Delay: durationpb.New(time.Hour)})
	_, _, page := s.post("signin", "token", s.tokens["watcher"], "back", "/console/tasks/t")
	shows(t, page, "scheduled", "!Run now", "!Send a signal")
	for _, do := range []string{"run-now", "signal"} {
		if code, _, _ := s.post("tasks/t/"+do, "name", "go"); code != http.StatusForbidden {
			t.Errorf("the watcher's %s: status %d", do, code)
		}
	}
	_, _, page = s.post("signin", "token", s.tokens["shop"], "back", "/console/tasks/t")
	shows(t, page, "Run now", "Send a signal")
	for range 2 {
		_, _, page = s.post("tasks/t/signal", "name", "go", "ticket", "once", "payload", "private")
		shows(t, page, "You have sent the signal to the task t.", "Unread signals 1", "go signal")
	}
	_, _, page = s.post("tasks/t/run-now")
	if shows(t, page, "queued", "!Run now"); strings.Contains(s.log.String(), "private") {
		t.Error("the log has a signal's value")
	}
}

func TestApprovals_Filter_SelectsQuestions(t *testing.T) {
	s := open(t, memory.New(), nil)
	_, _, page := s.get("")
	shows(t, page, "reparto-worker --balancer localhost:9090", "reparto enqueue --balancer localhost:9090")
	s.enqueue("", &pb.EnqueueTask{TaskId: "r1", Function: "refund", Key: "acme", Manual: true},
		&pb.EnqueueTask{TaskId: "h1", Function: "hire", Manual: true})
	for _, query := range []string{"function=refund", "key=acme", "id=r"} {
		_, _, page = s.get("approvals?" + query)
		shows(t, page, "refund r1", "give any text", "!h1")
	}
	_, _, page = s.get("approvals?key=other")
	shows(t, page, "No question that matches")
}

func TestAttemptCounts_WaitsAndFailures_AddUp(t *testing.T) {
	all := &pb.Task{LostAttempts: 1}
	for i, why := range []string{"SUSPENDED", "HANDLER_ERROR", "WORKER_LOST", "SUSPENDED"} {
		all.Attempts = append(all.Attempts, &pb.Attempt{Attempt: int32(i + 1), Failure: &pb.Failure{Reason: why}})
	}
	shows(t, locale{T: translations["en"]}.attemptCounts(all), "4 made, 1 failed, 1 lost. Ended in a wait: 2.")
}
