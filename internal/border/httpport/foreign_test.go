package httpport

import (
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"

	"reparto/internal/api"
)

func TestQuery_ForeignParameters_AreIgnoredOnEachRoute(t *testing.T) {
	const foreign = "t=123&nocache=1&source=shop&_=1&ts=1&time=1&timestamp=1&date=1&v=2&cb=1&id=7&token=x&utm_source=a&rate=50%&a=1;b=2"
	p := open(t, api.Options{}, Options{})
	for pattern, route := range p.border.plain() {
		if err := route.check(httptest.NewRequest("GET", "/?"+foreign, nil)); err != nil {
			t.Errorf("%s: %v", pattern, err)
		}
	}
	if got := p.do("POST", "/v1/functions/sum?"+foreign, "1", async); got.code != 202 {
		t.Errorf("a webhook: %d %s", got.code, got.body)
	}
	if got := p.do("POST", "/reparto.v1.TaskService/ListTasks?t=1&source=shop", "{}", "Content-Type: application/json"); got.code != 200 {
		t.Errorf("a call: %d %s", got.code, got.body)
	}
}

func TestQuery_ParameterLikeOneOfOurs_IsRefused(t *testing.T) {
	p := open(t, api.Options{}, Options{})
	for _, request := range []string{
		"POST /v1/functions/sum?dealy=1h", "POST /v1/functions/sum?ttl=1h", "POST /v1/functions/sum?maxAttempts=2", "POST /v1/functions/sum?wait=5",
		"POST /v1/functions/sum?unique=1",
		"GET /v1/tasks?State=failed", "GET /v1/tasks?pagesize=1", "GET /v1/tasks?t=1;state=failed", "GET /v1/tasks/a?wiat=5",
	} {
		method, path, _ := strings.Cut(request, " ")
		if got := p.do(method, path, ""); got.code != 400 || !strings.Contains(got.body, "QUERY") {
			t.Errorf("%s: %d %s", request, got.code, got.body)
		}
	}
}

func TestWarnOnce_SeveralParameters_LogsTheFirstDoubtfulOne(t *testing.T) {
	var log strings.Builder
	warn := warnOnce(slog.New(slog.NewTextHandler(&log, nil)), "GET /")
	for _, name := range []string{"_", "source", "t"} {
		warn(name)
	}
	if got := log.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "parameter=source") {
		t.Errorf("the log is %q", got)
	}
}

func TestQuery_IgnoredByAPost_IsNamedInTheAnswer(t *testing.T) {
	p := open(t, api.Options{}, Options{})
	for _, c := range []struct{ path, want string }{
		{"functions/chat?time_to_live=1h", "Reparto-TTL"},
		{"tasks/c/signals/paid?id=7", "Idempotency-Key"},
		{"tasks/c/cancel?_=1", ""},
		{"tasks/c/retry?step=charge", "from_name"},
	} {
		got := p.do("POST", "/v1/"+c.path, "", async, "Idempotency-Key: c")
		warns := strings.Contains(got.body, "this request ignores")
		if got.code > 202 || warns != (c.want != "") || !strings.Contains(got.body, c.want) {
			t.Errorf("%s: %d %s; want a warning with %q", c.path, got.code, got.body, c.want)
		}
	}
}
