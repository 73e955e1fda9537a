package console

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/store/memory"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
)

// enqueue stores tasks as a principal.
func (s *site) enqueue(principal string, tasks ...*pb.EnqueueTask) {
	s.t.Helper()
	conn := s.console.o.Connect(httptest.NewRequest(http.MethodGet, "/", nil), s.tokens[principal])
	resp, err := pb.NewTaskServiceClient(conn).Enqueue(s.t.Context(), &pb.EnqueueRequest{Tasks: tasks})
	if err != nil || strings.Contains(resp.String(), "error:") {
		s.t.Fatal(resp, err)
	}
}

// await returns a page once it has a text.
func (s *site) await(path, text string) (page string) {
	s.t.Helper()
	testkit.Eventually(s.t, path+" shows "+text, func() bool {
		_, _, page = s.get(path)
		return strings.Contains(visible(page), text)
	})
	return page
}

func TestRun_CancelAndRetry_AffectAsManyTasksAsTheySay(t *testing.T) {
	s := open(t, memory.New(), nil)
	s.enqueue("",
		&pb.EnqueueTask{TaskId: "a", Function: "scan"}, &pb.EnqueueTask{TaskId: "b", Function: "scan"},
		&pb.EnqueueTask{TaskId: "join", Function: "merge", After: &pb.After{TaskIds: []string{"a", "b"}}},
		&pb.EnqueueTask{TaskId: "last", Function: "mail", After: &pb.After{TaskIds: []string{"join"}}},
		&pb.EnqueueTask{TaskId: "tidy", Function: "clean", After: &pb.After{TaskIds: []string{"last"}, Always: true}})
	shows(t, s.await("tasks/a", "Run of 5 tasks"), "scan a", "3 waiting ⋯ 2 queued", "Cancel 3 tasks", "mail last")
	s.post("tasks/a/cancel")
	shows(t, s.await("tasks/a", "2 queued ⊘ 3 cancelled"), "This has stopped 2 tasks.", "Retry 3 tasks")
	s.post("tasks/b/cancel")
	shows(t, s.await("tasks/last", "4 cancelled"), "First cause: a", "Retry 4 tasks")
	s.await("bulk?do=retry&function=mail", "Further tasks that must run first, and are retried too: 3.")
	shows(t, s.await("tasks/a", "4 cancelled"), "!Retry 4 tasks", "!Retry 3 tasks") // b was cancelled by hand
	_, _, page := s.post("tasks/a/retry")
	shows(t, page, "3 cancelled")
	shows(t, s.await("tasks/b", "3 cancelled"), "Retry 3 tasks")
	_, _, page = s.post("tasks/b/retry")
	shows(t, page, "2 waiting ⋯ 3 queued", "!⊘")
}

func TestApprovals_Rights_DecideWhoSeesAndAnswers(t *testing.T) {
	s := open(t, memory.New(), map[string]string{"shop": "submit: ['*']", "clerk": "answer: ['refund.*']", "watcher": "observe: true"})
	s.enqueue("shop",
		&pb.EnqueueTask{TaskId: "r1", Function: "refund.ok", Manual: true, Payload: []byte("40 EUR" + nasty)},
		&pb.EnqueueTask{TaskId: "r2", Function: "refund.ok", Manual: true, After: &pb.After{TaskIds: []string{"r1"}}},
		&pb.EnqueueTask{TaskId: "h1", Function: "hire.ok", Manual: true})
	for who, texts := range map[string][]string{
		"shop": {"40 EUR<script>", "h1", "!Reject"}, "watcher": {"r1", "!40 EUR", "!Reject"}, "clerk": {"40 EUR", "Reject", "!h1", "!r2"},
	} {
		_, _, page := s.post("signin", "token", s.tokens[who], "back", "/console/approvals")
		if shows(t, page, texts...); who == "clerk" {
			continue
		}
		if code, _, _ := s.post("tasks/r1/answer", "do", "approve"); code != http.StatusForbidden {
			t.Errorf("%s answers: status %d", who, code)
		}
	}
	if _, at, _ := s.post("signin", "token", s.tokens["clerk"]); at != "approvals" {
		t.Errorf("the clerk's first page is %q", at)
	}
	_, _, page := s.post("tasks/r1/answer", "do", "approve", "answer", "gladly")
	shows(t, page, "You have approved the task", "gladly", "Answered by clerk")
	if code, _, _ := s.post("tasks/r1/answer", "do", "reject"); code != http.StatusConflict || strings.Contains(s.log.String(), "gladly") {
		t.Errorf("a second answer: status %d, and the log is %s", code, s.log)
	}
	s.await("approvals", "r2")
	_, _, page = s.post("tasks/r2/answer", "do", "reject", "answer", "too much")
	shows(t, page, "REJECTED too much")
	s.await("approvals", "No manual task waits")
}

func TestApprovals_QuestionThatWantsJSON_StaysOpenForOtherText(t *testing.T) {
	s := open(t, memory.New(), map[string]string{"shop": "submit: ['*']", "clerk": "answer: ['*']"})
	typed := map[string]string{"answer-format": "json"}
	s.enqueue("shop",
		&pb.EnqueueTask{TaskId: "yes", Function: "ok", Manual: true, Metadata: typed},
		&pb.EnqueueTask{TaskId: "no", Function: "ok", Manual: true, Metadata: typed},
		&pb.EnqueueTask{TaskId: "plain", Function: "ok", Manual: true})
	_, _, page := s.post("signin", "token", s.tokens["clerk"], "back", "/console/approvals")
	if n := strings.Count(page, "To approve, give JSON"); n != 2 {
		t.Errorf("%d forms ask for JSON; want 2", n)
	}
	for _, text := range []string{"", " ", "yes", "{", "true true", "\"\xff\""} {
		code, _, page := s.post("tasks/yes/answer", "do", "approve", "answer", text)
		if shows(t, page, "It is still open"); code != http.StatusBadRequest {
			t.Errorf("%q: status %d", text, code)
		}
	}
	_, _, page = s.post("tasks/yes/answer", "do", "approve", "answer", "true")
	shows(t, page, "You have approved the task")
	_, _, page = s.post("tasks/no/answer", "do", "reject", "answer", "too much")
	shows(t, page, "REJECTED too much")
	_, _, page = s.post("tasks/plain/answer", "do", "approve")
	shows(t, page, "You have approved the task")
}

func TestTasks_Tabs_CountWhatTheFilterSelectsUpToALimit(t *testing.T) {
	store, changes := memory.New(), []task.Change{ended("x", "mail", task.Failed, 0)}
	for i := range countedTasks + 1 {
		changes = append(changes, ended(fmt.Sprint("y", i), "sum", task.Expired, 0))
	}
	storetest.Write(t, store, changes...)
	s := open(t, store, nil)
	s.enqueue("", &pb.EnqueueTask{Function: "mail", Payload: []byte("to " + strings.Repeat("é", 100))})
	_, _, page := s.get("tasks?state=FAILED")
	shows(t, page, "All ≥ 1,002 Scheduled 0 Queued 1 Running 0 Succeeded 0 Failed 1 Cancelled 0 Expired ≥ 1,000", "message of x", "!to é")
	_, _, page = s.get("tasks?function=mail")
	shows(t, page, "All 2 ", "Expired 0", "to éé", "é…")
}

func TestFailures_TypesOfErrors_HaveTheirOwnExamples(t *testing.T) {
	store, other := memory.New(), full("c", task.Failed)
	other.Function, other.Finished, other.Outcome.Failure.ErrorType = "sum", time.Now(), "OSError"
	storetest.Write(t, store, ended("a", "sum", task.Failed, 0), ended("b", "sum", task.Failed, time.Minute), storetest.New(other))
	s := open(t, store, nil)
	_, _, page := s.get("")
	shows(t, page, "2 × X · KeyError message of a", "1 × X · OSError why")
	_, _, page = s.get("failures")
	shows(t, page, "KeyError 2", "message of a", "OSError 1", "why")
}

func TestNavigation_TextProtocol_IsOfferedOnlyIfItIsUsed(t *testing.T) {
	shows(t, load(t, new(canned).console(t, Options{}), ""), "Settings", "!Text protocol")
	shows(t, load(t, new(canned).console(t, Options{TextPorts: true}), ""), "Text protocol")
}
