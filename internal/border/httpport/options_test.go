package httpport

import (
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
)

const async = "Prefer: respond-async"

func TestOptions_UnknownOrInvalid_AreRefusedByName(t *testing.T) {
	p := open(t, api.Options{}, Options{})
	const run, enqueue, json = "POST /v1/functions/sum", "POST /reparto.v1.TaskService/Enqueue", "Content-Type: application/json"
	for _, c := range []struct {
		request string
		headers []string
		want    string
	}{
		{run, []string{async, "Reparto-Dealy: 1h"}, "Reparto-Dealy: this request has no such header; is Reparto-Delay meant?"},
		{run, []string{async, "Reparto_Delay: 1h"}, "is Reparto-Delay meant?"},
		{run, []string{async, "Reparto-Attempts: 5"}, "is Reparto-Max-Attempts meant?"},
		{run, []string{async, "Reparto-Zebra: 1"}, "it has Reparto-Timeout, -Priority"},
		{run, []string{"Reparto-Delay: 1h"}, "Reparto-Delay: needs a durable task"},
		{run, []string{async, "Reparto-Run-At: 2027-01-31 18:00"}, "want a time zone"},
		{run, []string{async, "Reparto-Timeout: 1", "Reparto-TTL: 1"}, "give one of them"},
		{run, []string{"Prefer: respond_async"}, "is respond-async meant?"},
		{run + "?delay=1h", []string{async}, "is the header Reparto-Delay meant?"},
		{"GET /v1/tasks?reson=X", nil, "is reason meant?"},
		{"GET /v1/tasks?status=failed", nil, "is state meant?"},
		{"GET /v1/tasks?state=failed&state=queued", nil, "several values"},
		{"GET /v1/tasks?reason=50%", nil, "write % as %25"},
		{"GET /v1/tasks?waiting=false", nil, "want true"},
		{"GET /v1/tasks?metadata=a", nil, "KEY=VALUE"},
		{"GET /v1/tasks", []string{"Reparto-State: failed"}, "is the query parameter state meant?"},
		{"GET /v1/tasks/a?wait=1&wait=2", nil, "several values"},
		{enqueue, []string{json, "Reparto-Delay: 1h"}, "fields of its message"},
		{enqueue + "?delay=1h", []string{json}, "fields of its message"},
		{enqueue, []string{json}, `unknown field \"dalay\"; is delay meant?`},
		{"GET /reparto.v1.TaskService/ListTasks?encoding=json&message={}&state=failed", nil, "fields of its message"},
		{"GET /reparto.v1.TaskService/ListTasks?encoding=json&message={}&compression=" + strings.Repeat("x", 300), nil, "has 300 bytes"},
	} {
		method, path, _ := strings.Cut(c.request, " ")
		body := map[string]string{"POST": `{"tasks": [{"function": "sum", "dalay": "1s"}]}`}[method]
		if got := p.do(method, path, body, c.headers...); got.code != 400 || !strings.Contains(got.body, c.want) {
			t.Errorf("%s %v: %d %s", c.request, c.headers, got.code, got.body)
		}
	}
	for pattern := range p.border.plain() {
		method, path, _ := strings.Cut(strings.NewReplacer("{id}", "a", "{function...}", "sum").Replace(pattern), " ")
		if a, b := p.do(method, path+"?reparto_zebra=1", ""), p.do(method, path, "", "Reparto-Zebra: 1"); a.code != 400 || b.code != 400 {
			t.Errorf("%s: %d and %d", pattern, a.code, b.code)
		}
	}
	if got := p.do("GET", "/reparto.v1.TaskService/ListTasks?encoding=json&message={}&cache=1", ""); got.code != 200 {
		t.Errorf("Connect allows further parameters: %d %s", got.code, got.body)
	}
	if got := p.do("GET", "/v1/tasks?_=1", ""); got.code != 200 || strings.Contains(got.body, "task_id") {
		t.Errorf("after the refusals: %d %s", got.code, got.body)
	}
}

func TestTaskOf_EachHeader_SetsItsField(t *testing.T) {
	r := httptest.NewRequest("POST", "/", nil)
	for name, value := range map[string]string{
		"Priority": "02", "Key": "k", "Max-Attempts": "010", "Attempt-Timeout": "1m 30s", "Delay": "1d", "Run-At": "1970-01-02", "Backoff": "5",
		"Backoff-Multiplier": "1.5", "Backoff-Max": "1 min", "Backoff-Jitter": "0.5", "TTL": "2h", "Expire-At": "1970-01-01 01:00:07+01:00", "Retention": "1w", "Failed-Retention": "2w", "Manual": "true",
	} {
		r.Header.Set(headerPrefix+name, value)
	}
	want := &pb.EnqueueTask{}
	if err := prototext.Unmarshal([]byte(`priority: 2 key: "k" max_attempts: 10 attempt_timeout {seconds: 90} delay {seconds: 86400} run_at {seconds: 86400}
		backoff {initial {seconds: 5} multiplier: 1.5 maximum {seconds: 60} jitter: 0.5} time_to_live {seconds: 7200} expire_time {seconds: 7}
		retention {seconds: 604800} failed_retention {seconds: 1209600} manual: true`), want); err != nil {
		t.Fatal(err)
	}
	if got, err := taskOf(r, true); err != nil || !proto.Equal(&got.EnqueueTask, want) {
		t.Error(got, err)
	}
}

func TestFunctions_DelayAndAttempts_TakeEffect(t *testing.T) {
	p := open(t, api.Options{}, Options{})
	if got := p.do("POST", "/v1/functions/sum", "1", async, "Reparto-Delay: 1h"); got.code != 202 || !strings.Contains(got.body, "TASK_STATE_SCHEDULED") {
		t.Errorf("%d %s", got.code, got.body)
	}
	if got := p.do("POST", "/v1/functions/hang", "1", "Reparto-Attempt-Timeout: 1ms", "Reparto-Max-Attempts: 1"); !strings.Contains(got.body, "ATTEMPT_TIMEOUT") {
		t.Errorf("%d %s", got.code, got.body)
	}
}

func TestList_EachFilter_Selects(t *testing.T) {
	p := open(t, api.Options{}, Options{})
	p.do("POST", "/v1/functions/sum", "one", "Prefer: wait=60", "Idempotency-Key: order-1", "Reparto-Meta-Room: a=b")
	tried := []string{"key"}
	if got := p.do("GET", "/v1/tasks?key=k", ""); got.code != 200 || strings.Contains(got.body, "order-1") {
		t.Errorf("key=k: %d %s", got.code, got.body)
	}
	for _, tenant := range []string{"key", "owner"} {
		if got := p.do("GET", "/v1/tasks?"+tenant+"=", ""); got.code != 400 {
			t.Errorf("an empty %s: %d %s", tenant, got.code, got.body)
		}
	}
	if got := p.do("GET", "/v1/tasks?owner=shop", ""); got.code != 200 || strings.Contains(got.body, "order-1") {
		t.Errorf("another owner: %d %s", got.code, got.body)
	}
	tried = append(tried, "owner")
	for _, c := range [][3]string{
		{"state", "FAILED", "queued"}, {"function", "sum", "echo"}, {"worker_id", "w1", "w2"}, {"reason", "NOT_A_NUMBER", "X"},
		{"id_prefix", "order", "x"}, {"enqueued_from", "2020-01-01T00:00:00+01:00", "2200-01-01"}, {"enqueued_before", "2200-01-01+00:00Z", "2020-01-01"},
		{"metadata", "room=a=b", "room=c"}, {"waiting", "", "true"}, {"error_type", "-", "KeyError"}, {"after", "", "x"},
		{"manual", "", "true"}, {"parent", "", "x"}, {"parent_id", "", "x"}, {"no_parent", "true", "true&manual=true"},
		{"changed_before", "2200-01-01T00:00:00+01:00", "2020-01-01"}, {"error_message", "numbers", "NUMBERS"},
		{"unhandled", "true", "true&state=queued"},
		{"ignore_case", "true&function=SUM&error_message=NUMBERS", "false&function=SUM"},
		{"error_group", "", "00000000000000000000000000000000-0"},
		{"counted_at", "2200-01-01T00:00:00+01:00", "2020-01-01"},
	} {
		tried = append(tried, c[0])
		for i, value := range c[1:] {
			if got := p.do("GET", "/v1/tasks?"+c[0]+"="+value, ""); got.code != 200 || strings.Contains(got.body, "order-1") != (i == 0) {
				t.Errorf("%s=%s: %d %s", c[0], value, got.code, got.body)
			}
		}
	}
	for i, fields := 0, new(pb.TaskFilter).ProtoReflect().Descriptor().Fields(); i < fields.Len(); i++ {
		if name := string(fields.Get(i).Name()); !slices.Contains(tried, name) {
			t.Errorf("no parameter for the filter's %s", name)
		}
	}
}

func TestConnect_JSONAsWindowsSavesIt_IsRead(t *testing.T) {
	p := open(t, api.Options{}, Options{})
	const text = "\uFEFF" + `{"function": "echo", "text": "año"}` + "\r\n"
	var wide []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		wide = append(wide, byte(unit), byte(unit>>8))
	}
	for _, body := range []string{text, string(wide)} {
		if got := p.do("POST", "/reparto.v1.TaskService/Submit", body, "Content-Type: application/json"); !strings.Contains(got.body, `"año"`) {
			t.Errorf("%d %s", got.code, got.body)
		}
	}
	if got := p.do("POST", "/v1/functions/echo", text); got.body != text {
		t.Errorf("a payload became %q", got.body)
	}
}

func TestProtect_OriginsAndHosts_AreComparedInNormalForm(t *testing.T) {
	origins := []string{"HTTPS://App.Example:443/"}
	if err := CheckOrigins(origins); err != nil {
		t.Fatal(err)
	}
	p := open(t, api.Options{}, Options{Origins: origins, CheckHost: true, Hosts: []string{"Tasks.Example.:8080"}})
	got := p.do("POST", "/v1/functions/sum", "1", "Origin: https://app.example", "Host: tasks.example")
	if got.code != 200 || got.header.Get("Access-Control-Allow-Origin") != "https://app.example" {
		t.Errorf("%d %v %s", got.code, got.header, got.body)
	}
	got = p.do("OPTIONS", "/v1/functions/sum", "", "Origin: https://app.example", "Access-Control-Request-Method: POST", "Access-Control-Request-Headers: reparto-delay")
	if got.header.Get("Access-Control-Allow-Headers") != "reparto-delay" {
		t.Errorf("the preflight: %d %v", got.code, got.header)
	}
}

func TestTasks_OrderAndDelete_TakeEffect(t *testing.T) {
	p := open(t, api.Options{}, Options{})
	for _, id := range []string{"task-b", "task-a"} {
		p.do("POST", "/v1/functions/sum", "1", "Prefer: wait=60", "Idempotency-Key: "+id)
	}
	for query, first := range map[string]string{"": "task-b", "&order=id": "task-b", "&order=enqueued": "task-a", "&order=FINISHED": "task-a", "&order=newest": "give enqueued"} {
		if got := p.do("GET", "/v1/tasks?page_size=1"+query, ""); !strings.Contains(got.body, first) {
			t.Errorf("%s: %d %s; want %s", query, got.code, got.body, first)
		}
	}
	for _, want := range []int{204, 404} {
		if got := p.do("POST", "/v1/tasks/task-a/delete", ""); got.code != want {
			t.Errorf("delete: %d %s; want %d", got.code, got.body, want)
		}
	}
}
