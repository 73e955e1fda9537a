package console

import (
	"net/http"
	"net/url"
	"regexp"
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

func TestLimits_WrongValue_MarksItsFieldAndStoresNothing(t *testing.T) {
	s := open(t, memory.New(), nil)
	for _, c := range []struct{ function, typed, field, text string }{
		{"f", "scope=balancer&key-order=strict", "scope", "key-order and key-debounce hold for the whole cluster"},
		{"f", "scope=balancer&key-debounce=1s", "scope", "and scope is balancer"},
		{"f", "scope=balancer&on-limit=keep-first", "scope", "and scope is balancer"},
		{"f", "default-retention=3000d", "default-retention", "default-retention is 3000d; give at most"},
		{"f", "on-limit=keep-latest&default-retention=3000d", "default-retention", "--max-retention"},
		{"f", "max-wait=14d", "max-wait", "max-wait is 14d"},
		{"f", "rate=1/48h&admit=all&key-max-running=-1", "key-max-running", "key-max-running is -1"},
		{"/a.B/C", "key-order=strict", "key-order", "need tasks that are stored"},
	} {
		typed, _ := url.ParseQuery(c.typed)
		typed.Set("function", c.function)
		code, _, page := s.send("limits", typed)
		marked := regexp.MustCompile(`name="([^"]*)"[^>]* aria-invalid`).FindStringSubmatch(page)
		if shows(t, page, c.text); code != http.StatusBadRequest || marked == nil || marked[1] != c.field {
			t.Errorf("%s: status %d, and the marked field is %q", c.typed, code, marked)
		}
		if stored, _ := s.backend.FunctionLimits(c.function); !stored.IsZero() {
			t.Errorf("%s has stored %+v", c.typed, stored)
		}
	}
	for _, typed := range [][]string{{"scope", "balancer"}, {"scope", "balancer", "rate", "1/s"}} {
		_, _, page := s.post("limits", append(typed, "function", "f")...)
		shows(t, page, "You have set the limits")
	}
}

func TestLimits_PatternsAndPeriods_ReadAsAtTheCommandLine(t *testing.T) {
	s := open(t, memory.New(), nil)
	s.attachWorker("f")
	_, _, page := s.post("limits", "function", "f", "key-rate", "5/s", "key-rate-for", "a*=1/s",
		"key-max-running-for", "b*=2", "default-retention", "336h", "default-attempt-timeout", "120s")
	if got := s.fieldsOfForm(page, "limits").Get("default-retention"); got != "14d" {
		t.Errorf("the form has the retention %q", got)
	}
	_, _, page = s.get("function?name=f")
	shows(t, page, "key-max-running b*=2 key-rate 5/s, a*=1/s", "default-attempt-timeout 2m default-retention 14d", "!-for")
	for value, want := range map[string]string{"336h0m0s": "14d", "1m30s": "1m30s", "0": "0", "60m": "60m"} {
		if got := settingValue(value); got != want {
			t.Errorf("the setting %s reads %s", value, got)
		}
	}
}
