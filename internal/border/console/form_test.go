package console

import (
	"net/http"
	"regexp"
	"strings"
	"testing"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/store/memory"
)

// wantsAgain checks that a page shows a form again, with an error at one field, which has what was typed.
func wantsAgain(t *testing.T, code int, page, field, typed, problem string) {
	t.Helper()
	marked := regexp.MustCompile(`(?s)<\w+[^<>]* name="([^"]*)"[^<>]* aria-invalid="true".*?<p id="wrong"[^>]*>([^<]*)`)
	found := marked.FindStringSubmatch(page)
	if code != http.StatusBadRequest || found == nil || strings.Contains(page, `id="live"`) {
		t.Fatalf("status %d: %s", code, page)
	}
	if found[1] != field || !strings.Contains(found[0], typed) || !strings.Contains(found[2], problem) {
		t.Errorf("want %s with %q and %q, got %s", field, typed, problem, found[0])
	}
	shows(t, page, nothingDone)
}

func TestForms_WrongValue_AreShownAgainWithTheErrorAtItsField(t *testing.T) {
	s := open(t, memory.New(), nil)
	code, _, page := s.form("limits?name=f", "limits").send("max-running", "7", "rate", "fast", "burst", "9")
	wantsAgain(t, code, page, "rate", `value="fast"`, "such as 50/s")
	if !strings.Contains(page, `name="max-running" value="7"`) || !strings.Contains(page, `name="burst" value="9"`) {
		t.Errorf("the other fields are lost: %s", page)
	}
	code, _, page = s.form("limits?name=f", "limits").send("rate", "", "key-burst", "9", "max-wait", "1s")
	wantsAgain(t, code, page, "key-burst", `value="9"`, "give the rate too")

	json := map[string]string{"answer-format": "json"}
	s.enqueue("", &pb.EnqueueTask{TaskId: "a", Function: "f", Manual: true, Metadata: json},
		&pb.EnqueueTask{TaskId: "b", Function: "f", Manual: true, Metadata: json}, &pb.EnqueueTask{TaskId: "c", Function: "f"})
	code, _, page = s.form("approvals", "tasks/b/answer").send("do", "approve", "answer", "of course")
	wantsAgain(t, code, page, "answer", "format-b", "JSON")
	if n := strings.Count(page, "of course"); n != 1 {
		t.Errorf("%d questions have the answer", n)
	}

	code, _, page = s.form("tasks/c", "tasks/c/signal").send("name", strings.Repeat("é", 100), "payload", "kept")
	wantsAgain(t, code, page, "name", "éé", "128")
	shows(t, page, "kept")

	s.putSchedule("nightly")
	code, _, page = s.form("schedule?id=nightly", "schedule/backfill").send("from", "2020-01-01T00:00", "to", "2999-01-01T00:00")
	wantsAgain(t, code, page, "to", "2999", "future")
}

func TestSearch_WrongValue_ShowsTheFormAgain(t *testing.T) {
	s := open(t, memory.New(), nil)
	code, _, page := s.get("tasks?key=acme&metadata=north")
	wantsAgain(t, code, page, "metadata", `value="north"`, "give key=value")
	code, _, other := s.get("tasks?key=acme&function=two+words")
	shows(t, other, "two words", "!Correct the marked field")
	if code != http.StatusBadRequest || !strings.Contains(page, `value="acme"`) || !strings.Contains(other, `value="acme"`) {
		t.Errorf("status %d, or a form has lost its key: %s", code, other)
	}
}
