package console

import (
	"net/http"
	"strings"
	"testing"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/store/memory"
)

func TestLimits_AnotherOperatorWasFirst_FormHasTheChangesOfBoth(t *testing.T) {
	s := open(t, memory.New(), nil)
	_, _, page := s.get("limits?name=f")
	mine := s.fieldsOfForm(page, "limits")
	s.form("limits?name=f", "limits").send("max-running", "3", "key-rate", "1/s", "balance", "by-key")
	mine.Set("rate", "5/s")
	mine.Set("key-rate", "2/s")
	code, _, page := s.send("limits", mine)
	shows(t, page, nothingDone+" The function f had changed", "changed meanwhile, to: 1/s", "!to: 3")
	if stored, _ := s.backend.FunctionLimits("f"); code != http.StatusConflict || stored.Rate.Count != 0 {
		t.Errorf("status %d, and the limits are %+v", code, stored)
	}
	_, _, page = s.send("limits", s.fieldsOfForm(page, "limits"))
	got := s.fieldsOfForm(page, "limits")
	merged := map[string]string{"max-running": "3", "balance": "by-key", "rate": "5/s", "key-rate": "2/s"}
	for name, want := range merged {
		if got.Get(name) != want {
			t.Errorf("%s is %q, want %q", name, got.Get(name), want)
		}
	}
}

func TestAnswer_QuestionHasChanged_KeepsTheText(t *testing.T) {
	for _, path := range []string{"approvals", "tasks/a"} {
		s := open(t, memory.New(), nil)
		s.manual("a")
		mine := s.form(path, "tasks/a/answer")
		answer := func(want string) string {
			_, _, page := mine.send("do", "reject", "answer", "too <dear>")
			shows(t, page, nothingDone+" The task a "+want, "Your text, which was not sent:")
			if !strings.Contains(page, "too &lt;dear&gt;</bdi>") {
				t.Errorf("%s lacks the text: %s", path, page)
			}
			return page
		}
		s.end("approve", "a")
		answer("had changed")
		s.post("bulk", "do", "delete", "id", "a")
		answer("was already gone")
		nextMillisecond(t)
		s.manual("a")
		if page := answer("had changed"); !strings.Contains(page, "too &lt;dear&gt;</textarea>") {
			t.Errorf("the form of the new question lacks the text: %s", page)
		}
		s.wantStates("SCHEDULED", "a")
	}
}

func TestSignal_TaskHasEnded_KeepsTheValue(t *testing.T) {
	s := open(t, memory.New(), nil)
	s.enqueue("", &pb.EnqueueTask{TaskId: "a", Function: "f"})
	mine := s.form("tasks/a", "tasks/a/signal")
	s.end("cancel", "a")
	_, _, page := mine.send("name", "go", "payload", "a long value")
	shows(t, page, nothingDone, "not sent: a long value")
}
