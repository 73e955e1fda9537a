package httpport

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/api/auth"
	"reparto/internal/test/testkit"
)

// reader reads the events of a task.
type reader struct {
	t    testing.TB
	resp *http.Response
	next *bufio.Reader
}

func (p *port) events(id string, headers ...string) *reader {
	p.Helper()
	req, err := http.NewRequestWithContext(p.Context(), "GET", p.URL+"/v1/tasks/"+id+"/events", nil)
	if err != nil {
		p.Fatal(err)
	}
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		req.Header.Set(name, value)
	}
	resp, err := p.Client().Do(req)
	if err != nil {
		p.Fatal(err)
	}
	p.Cleanup(func() { resp.Body.Close() })
	return &reader{p, resp, bufio.NewReader(resp.Body)}
}

// read returns the next event, or "" when the stream has ended.
func (r *reader) read() string {
	r.t.Helper()
	var event strings.Builder
	for {
		line, err := r.next.ReadString('\n')
		if errors.Is(err, io.EOF) {
			return event.String()
		}
		if err != nil {
			r.t.Fatal(err)
		}
		if line == "\n" {
			return event.String()
		}
		event.WriteString(line)
	}
}

func (r *reader) want(parts ...string) {
	r.t.Helper()
	event := r.read()
	for _, part := range parts {
		if !strings.Contains(event, part) {
			r.t.Errorf("the event is %q, want one with %q", event, part)
		}
	}
}

// TestEvents_BrowserReconnects_ContinuesAndStops: a browser's EventSource connects again
// whenever a stream has ended, until it gets 204.
func TestEvents_BrowserReconnects_ContinuesAndStops(t *testing.T) {
	p := open(t, api.Options{}, Options{})
	p.do("POST", "/v1/functions/hang", "1", "Idempotency-Key: a", "Prefer: respond-async")
	testkit.Eventually(t, "the task runs", func() bool { return p.dispatch.Info().Running == 1 })
	first := p.events("a")
	first.want("id: 1.3\n", "event: task\n", `"state":"TASK_STATE_RUNNING"`)
	again := p.events("a", "Last-Event-ID: 1.3")
	again.want(": no change")
	p.do("POST", "/v1/tasks/a/cancel", "")
	for _, r := range []*reader{first, again} {
		r.want("id: done\n", `"done":true`, "TASK_STATE_CANCELLED")
		if rest := r.read(); rest != "" {
			t.Errorf("after the outcome came %q", rest)
		}
	}
	if got := p.events("a", "Last-Event-ID: done").resp.StatusCode; got != http.StatusNoContent {
		t.Errorf("after the outcome the browser gets %d, and connects for ever", got)
	}
}

// TestEvents_TokenRevoked_EndsWithinASecond also checks that a cookie is no credential.
func TestEvents_TokenRevoked_EndsWithinASecond(t *testing.T) {
	file := filepath.Join(t.TempDir(), "auth.yaml")
	token, hash := auth.NewToken()
	principals := func(text string) {
		t.Helper()
		if err := os.WriteFile(file, []byte("principals:\n"+text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	principals("- {name: app, tokens: [" + hash + "], submit: [hang]}\n")
	directory, err := auth.Open(file, auth.Options{Interval: 50 * time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	p := open(t, api.Options{Directory: directory}, Options{})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{}, 2)
	go func() { _ = directory.Run(ctx); done <- struct{}{} }()
	go func() { p.services.Run(ctx); done <- struct{}{} }()
	t.Cleanup(func() { cancel(); <-done; <-done })

	if got := p.do("POST", "/v1/functions/hang", "1", "Cookie: token="+token); got.code != 401 || got.header.Get("WWW-Authenticate") == "" {
		t.Errorf("with a cookie alone: %d %s", got.code, got.body)
	}
	bearer := "Authorization: Bearer " + token
	if got := p.do("POST", "/v1/functions/hang", "1", bearer, "Idempotency-Key: a", "Prefer: respond-async"); got.code != 202 {
		t.Fatal(got.code, got.body)
	}
	testkit.Eventually(t, "the task runs", func() bool { return p.dispatch.Info().Running == 1 })
	events := p.events("a", bearer)
	events.want("TASK_STATE_RUNNING")
	principals("- {name: other, tokens: [" + hash[:len(hash)-4] + "0000], submit: [hang]}\n")
	events.want("event: end\n", `"code":"unauthenticated"`)
	if got := p.do("GET", "/v1/tasks/a", "", bearer); got.code != 401 {
		t.Errorf("with the revoked token: %d %s", got.code, got.body)
	}
}

// TestEvents_ManyViewersAndOneThatDoesNotRead_OnlyThatOneIsEnded also checks the size of
// an event: a large result would be in memory once for each viewer.
func TestEvents_ManyViewersAndOneThatDoesNotRead_OnlyThatOneIsEnded(t *testing.T) {
	testkit.Long(t)
	p := open(t, api.Options{}, Options{WriteLimit: 2 * time.Second})
	p.Client().Transport.(*http.Transport).MaxConnsPerHost = 0
	if got := p.do("POST", "/v1/functions/hang", "1", "Idempotency-Key: watched", "Prefer: respond-async"); got.code != 202 {
		t.Fatal(got)
	}
	viewers := make([]*reader, 2000)
	before := memoryInUse()
	for i := range viewers {
		viewers[i] = p.events("watched")
	}
	each := (memoryInUse() - before) / len(viewers) >> 10
	if t.Logf("a viewer takes %d KiB, at both ends of its connection", each); each > 512 {
		t.Error("want at most 512 KiB")
	}
	slow := connect.NewClient(connecthttp.NewTransport(p.Client(), p.URL, connecthttp.WithCompressors()))
	watch := connect.Spec{Procedure: pb.TaskService_WatchTasks_FullMethodName, StreamType: connect.StreamTypeServer}
	stream, err := slow.CallServerStream(t.Context(), watch, &pb.WatchTasksRequest{All: true})
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Close()
	if err := stream.Receive(&pb.WatchTasksResponse{}); err != nil {
		t.Fatal(err)
	}
	large := strings.Repeat("x", 3<<20)
	for range 8 { // more than the buffers of a connection hold
		if got := p.do("POST", "/v1/functions/echo", large, "Prefer: wait=10"); got.code != 200 {
			t.Fatal(got.code)
		}
	}
	testkit.Eventually(t, "the client that does not read is ended", func() bool {
		select {
		case route := <-p.seen:
			return strings.HasPrefix(route, pb.TaskService_WatchTasks_FullMethodName)
		default:
			return false
		}
	})
	p.do("POST", "/v1/tasks/watched/cancel", "")
	for _, v := range viewers {
		for event := v.read(); !strings.Contains(event, `"done":true`); event = v.read() {
			if event == "" {
				t.Fatal("a viewer was ended without the outcome")
			}
		}
	}
	p.do("POST", "/v1/functions/echo", large, "Prefer: wait=10", "Idempotency-Key: large")
	if event := p.events("large").read(); len(event) > 1000 || !strings.Contains(event, "SUCCEEDED") {
		t.Errorf("the event of a large result has %d bytes: %.200s", len(event), event)
	}
}

// memoryInUse returns the bytes of live objects and stacks.
func memoryInUse() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc + m.StackInuse)
}

func TestEvents_PassingFault_LetsAnEventSourceTryAgain(t *testing.T) {
	const accept, origin = "Accept: text/event-stream", "https://app.example.com"
	p := open(t, api.Options{}, Options{Origins: []string{origin}})
	if got := p.do("GET", "/v1/tasks/a/events", "", accept); got.code != http.StatusNotFound {
		t.Errorf("a missing task: %d", got.code)
	}
	if err := p.border.Drain(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{"/v1/tasks/a/events", "/v1/tasks/a/output"} {
		got := p.do("GET", path, "", accept, "Origin: "+origin, "Last-Event-ID: 1:3")
		if got.code != http.StatusOK || got.header.Get("Access-Control-Allow-Origin") != origin || !strings.HasPrefix(got.body, "id: 1:3\nevent: end\n") {
			t.Errorf("%s: %+v", path, got)
		}
		if got := p.do("GET", path, ""); got.code != http.StatusServiceUnavailable {
			t.Errorf("%s by curl: %d", path, got.code)
		}
	}
}

func TestJSON_HiddenCharacters_AreEscaped(t *testing.T) {
	const text = `"ö\u001b\u007f\u009b\u202e"`
	p, asJSON := open(t, api.Options{}, Options{}), "Content-Type: application/json"
	p.do("POST", "/reparto.v1.TaskService/Enqueue", `{"tasks":[{"function":"f","task_id":"a","key":"\u202e","metadata":{"x":`+text+`}}]}`, asJSON)
	for _, got := range []string{p.do("GET", "/v1/tasks/a", "").body, p.do("POST", "/reparto.v1.TaskService/GetTask", `{"task_id":"a"}`, asJSON).body} {
		if !strings.Contains(got, text) {
			t.Errorf("%q", got)
		}
	}
	p.events("a").want(`"\u202e"`)
}
