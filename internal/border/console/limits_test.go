package console

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/store/memory"
	"reparto/internal/store/storetest"
)

func TestLimits_Form_SetsThemForAdministrators(t *testing.T) {
	store, waiting := memory.New(), full("t", task.Queued)
	waiting.Function, waiting.Key, waiting.Deadline = "sum", "<b>acme", time.Now().Add(time.Hour)
	storetest.Write(t, store, storetest.New(waiting))
	s := open(t, store, map[string]string{"ops": "administer: true", "viewer": "observe: true"})
	s.post("signin", "token", s.tokens["ops"])
	_, _, text := s.post("limits", "function", "sum", "key-rate", " 50/s ", "key-weight", "a=2\r\n*=7\r\n", "on-limit", "refuse")
	for _, want := range []string{"You have set the limits of the function sum.", `name="key-rate" value="50/s"`, "a=2\n*=7</", "selected>refuse", "&lt;b&gt;acme", `"number">7<`, "Set limits"} {
		if !strings.Contains(text, want) {
			t.Errorf("the page lacks %q:\n%s", want, text)
		}
	}
	if strings.Contains(text, `"></label>`) {
		t.Error("a field has no label")
	}
	if code, _, text := s.post("limits", "function", "sum", "rate", "fast"); code != http.StatusBadRequest || !strings.Contains(text, "such as 50/s") {
		t.Errorf("an invalid rate: %d\n%s", code, text)
	}
	_, _, text = s.post("limits", "function", "sum", "key-rate", "50/s", "key-order", "strict", "key-rate-for", "a*=1/s\r\n", "key-burst-for", "a*=4")
	for _, want := range []string{"selected>strict", ">a*=1/s</", ">a*=4</", "Behind the first"} {
		if !strings.Contains(text, want) {
			t.Errorf("the page lacks %q:\n%s", want, text)
		}
	}
	_, _, text = s.post("limits", "function", "sum", "balance", "least-busy", "max-wait", "6s")
	if !strings.Contains(text, "selected>least-busy") || !strings.Contains(text, `name="max-wait" value="6s"`) {
		t.Errorf("the page lacks balance or max-wait:\n%s", text)
	}
	_, _, text = s.post("limits", "function", "sum", "key-rate", "50/s", "balance", "round-robin")
	if strings.Contains(text, "selected>least-busy") || strings.Contains(text, `value="6s"`) {
		t.Errorf("the form has not removed balance and max-wait:\n%s", text)
	}
	s.post("signin", "token", s.tokens["viewer"])
	if code, _, _ := s.post("limits", "function", "sum"); code != http.StatusForbidden {
		t.Errorf("an observer's form: %d", code)
	}
	if _, _, text := s.get("limits?name=sum"); !strings.Contains(text, `value="50/s" readonly`) || strings.Contains(text, "Set limits") {
		t.Errorf("an observer's page:\n%s", text)
	}
}
