package console

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit"
)

func TestSelected_TasksHaveChanged_AreCountedWithTheirReasons(t *testing.T) {
	s := open(t, memory.New(), nil)
	s.manual("a", "b", "c")
	list := s.form("tasks", "tasks/selected")
	s.end("approve", "a", "b")
	_, _, page := list.send("do", "cancel", "task", "a", "task", "b")
	shows(t, page, "Tasks cancelled: 0. Tasks that had already finished: 2.")

	s.end("reject", "c") // the list showed it waiting
	_, _, page = list.send("do", "retry", "task", "c")
	shows(t, page, "Tasks queued again: 0. Tasks that had changed since your page was shown, and were left alone: 1.")
	s.wantStates("FAILED", "c")

	_, _, page = s.form("tasks", "tasks/selected").send("do", "retry", "task", "a", "task", "b", "task", "c")
	shows(t, page, "Tasks queued again: 1. Tasks that were refused: 2, such as a (", "You have changed: c.")
	s.wantStates("SUCCEEDED SUCCEEDED SCHEDULED", "a", "b", "c")

	_, _, page = list.send("do", "retry")
	shows(t, page, "Select at least one task.")
}

func TestBulk_MoreTasksMatchAfterTheCount_ChangesOnlyThoseCounted(t *testing.T) {
	for do, want := range map[string]string{"delete": "gone FAILED", "retry": "SCHEDULED FAILED"} {
		s := open(t, memory.New(), nil)
		s.manual("early", "late")
		s.end("reject", "early")
		confirm := s.form("bulk?do="+do+"&function=pay&state=FAILED", "bulk")
		s.end("reject", "late")
		_, at, page := confirm.send()
		shows(t, page, ": 1. State: failed, Function: pay.", "!had changed")
		if s.wantStates(want, "early", "late"); at != "tasks?children=true&function=pay&state=FAILED" {
			t.Errorf("the page is %s", at)
		}
	}
}

func TestBulkCancel_TaskChangesItsStateAfterTheCount_IsCancelledUnlessTheStateSelects(t *testing.T) {
	for filter, want := range map[string]string{"": "CANCELLED CANCELLED QUEUED", "&state=QUEUED": "CANCELLED QUEUED QUEUED"} {
		s := open(t, memory.New(), nil)
		s.enqueue("", &pb.EnqueueTask{TaskId: "queued", Function: "f", Key: "k"},
			&pb.EnqueueTask{TaskId: "delayed", Function: "f", Key: "k", Delay: durationpb.New(time.Hour)})
		confirm := s.form("bulk?do=cancel&key=k"+filter, "bulk")
		s.post("tasks/delayed/run-now")
		s.enqueue("", &pb.EnqueueTask{TaskId: "new", Function: "f", Key: "k"})
		_, at, _ := confirm.send()
		if s.wantStates(want, "queued", "delayed", "new"); !strings.Contains(at, "key=k") {
			t.Errorf("the page %s has lost the key", at)
		}
	}
}

func TestBulkCancel_ByWorker_LeavesATaskThatHasStartedThereSince(t *testing.T) {
	s := open(t, memory.New(), nil)
	w, err := s.backend.Attach(dispatch.Registration{WorkerID: "w", Slots: 2, Functions: []string{"f"}})
	if err != nil {
		t.Fatal(err)
	}
	defer w.Detach(dispatch.ErrBroken)
	s.enqueue("", &pb.EnqueueTask{TaskId: "first", Function: "f"},
		&pb.EnqueueTask{TaskId: "next", Function: "f", Delay: durationpb.New(time.Hour)})
	s.awaitCounts(0, 1)
	confirm := s.form("bulk?do=cancel&worker=w", "bulk")
	s.post("tasks/next/run-now")
	testkit.Eventually(t, "the next task runs", func() bool { return s.states("next") == "RUNNING" })
	confirm.send()
	s.wantStates("CANCELLED RUNNING", "first", "next")
}

func TestBulkRetry_WouldTakeANewDependent_AsksAgain(t *testing.T) {
	s := open(t, memory.New(), nil)
	s.manual("a")
	s.end("reject", "a")
	confirm := s.form("bulk?do=retry&function=pay", "bulk")
	s.enqueue("", &pb.EnqueueTask{TaskId: "next", Function: "f", After: &pb.After{TaskIds: []string{"a"}}})
	testkit.Eventually(t, "the dependent has ended", func() bool { return s.states("next") == "CANCELLED" })
	_, _, page := confirm.send()
	shows(t, page, nothingDone+" The selection of tasks had changed")
	s.wantStates("FAILED CANCELLED", "a", "next")
	_, _, page = s.form("bulk?do=retry&function=pay", "bulk").send()
	shows(t, page, "Tasks queued again: 1.", "!had changed")
	s.wantStates("SCHEDULED SCHEDULED", "a", "next")
}

func TestBulk_FewerTasksRemain_SaysHowManyHadChanged(t *testing.T) {
	s := open(t, memory.New(), nil)
	s.manual("a", "b")
	confirm := s.form("bulk?do=cancel&function=pay", "bulk")
	s.end("approve", "a")
	_, _, page := confirm.send()
	shows(t, page, "Tasks cancelled: 1.", "were left alone: 1.")
}

func TestBulk_NoFilter_IsStillRefused(t *testing.T) {
	s := open(t, memory.New(), nil)
	s.manual("a")
	getCode, _, _ := s.get("bulk?do=cancel")
	postCode, _, _ := s.post("bulk", "do", "cancel", "counted_at", time.Now().Format(time.RFC3339Nano))
	if s.wantStates("SCHEDULED", "a"); getCode != http.StatusBadRequest || postCode != http.StatusBadRequest {
		t.Errorf("the statuses are %d and %d", getCode, postCode)
	}
}

func TestBulk_FilterHasAnEarlierEnd_KeepsIt(t *testing.T) {
	s := open(t, memory.New(), nil)
	s.manual("a")
	between := time.Now().UTC().Format(time.RFC3339Nano)
	s.manual("b")
	s.form("bulk?do=cancel&to="+between, "bulk").send()
	s.wantStates("CANCELLED SCHEDULED", "a", "b")
}

func TestBulkRetry_SomeWereCancelled_SaysSoAndOffersTheOthers(t *testing.T) {
	s := open(t, memory.New(), nil)
	s.manual("a", "b", "c")
	s.end("reject", "a")
	_, _, page := s.get("bulk?do=retry&function=pay")
	shows(t, page, "queued again: 1.", "!were cancelled")
	s.end("cancel", "b", "c")
	_, _, page = s.get("bulk?do=retry&function=pay")
	shows(t, page, "queued again: 3.", "Tasks among them that were cancelled: 2. Retry only the failed ones")
	if !strings.Contains(page, `href="/console/bulk?do=retry&amp;function=pay&amp;state=FAILED"`) {
		t.Errorf("the page lacks the link: %s", page)
	}
}
