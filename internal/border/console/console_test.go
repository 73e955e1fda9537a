package console

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"
	"google.golang.org/grpc"

	"reparto/internal/api"
	"reparto/internal/api/auth"
	"reparto/internal/border/httpport"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// site is a balancer with its console, and a browser without a script.
type site struct {
	t       testing.TB
	url     string
	browser *http.Client
	tokens  map[string]string // by principal
	console *Console
	log     *testkit.Output
	backend *dispatch.Dispatcher
}

// open serves a console for a store. rights has the principals; nil: callers are not
// identified.
func open(t testing.TB, store dispatch.Store, rights map[string]string) *site {
	t.Helper()
	s := &site{t: t, tokens: map[string]string{}, log: new(testkit.Output)}
	o, now := api.Options{}, time.Now()
	o.Scheduler.Now = func() time.Time { return now } // no tick becomes due during a test
	if rights != nil {
		var yaml strings.Builder
		yaml.WriteString("principals:\n")
		for name, may := range rights {
			token, hash := auth.NewToken()
			s.tokens[name] = token
			fmt.Fprintf(&yaml, "  - {name: %s, tokens: [%s], %s}\n", name, hash, may)
		}
		file := filepath.Join(t.TempDir(), "auth.yaml")
		if err := os.WriteFile(file, []byte(yaml.String()), 0o600); err != nil {
			t.Fatal(err)
		}
		d, err := auth.Open(file, auth.Options{})
		if err != nil {
			t.Fatal(err)
		}
		o.Directory = d
	}
	d, err := dispatch.Open(dispatch.Options{Store: store})
	if err != nil {
		t.Fatal(err)
	}
	s.backend = d
	log := s.log.Logger(slog.LevelInfo)
	front := httpport.NewFront(api.New(d, o), log)
	s.console = New(Options{Balancer: "localhost:9090", Interval: 10 * time.Millisecond, Log: log, Connect: func(r *http.Request, token string) grpc.ClientConnInterface {
		return front.As(httpport.Caller{Remote: r.RemoteAddr, Header: http.Header{"Authorization": {"Bearer " + token}}})
	}})
	server := httptest.NewTLSServer(s.console) // browsers keep the cookie of secure sites alone
	s.url, s.browser = server.URL+"/console/", server.Client()
	if s.browser.Jar, err = cookiejar.New(nil); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		s.console.Close()
		s.browser.CloseIdleConnections()
		server.Close()
		d.Close()
	})
	return s
}

// get returns the status, the final address and the text of a page.
func (s *site) get(path string) (code int, at, text string) {
	s.t.Helper()
	resp, err := s.browser.Get(s.url + path)
	return s.read(resp, err)
}

func (s *site) post(path string, fields ...string) (code int, at, text string) {
	s.t.Helper()
	form := url.Values{}
	for i := 0; i < len(fields); i += 2 {
		form.Add(fields[i], fields[i+1])
	}
	resp, err := s.browser.PostForm(s.url+path, form)
	return s.read(resp, err)
}

func (s *site) read(resp *http.Response, err error) (code int, at, text string) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		s.t.Fatal(err)
	}
	return resp.StatusCode, strings.TrimPrefix(resp.Request.URL.RequestURI(), "/console/"), string(body)
}

// full returns a task whose retention has not passed.
func full(id string, state task.State) *task.Record {
	r := storetest.Full(id, state)
	r.ForgetAt = time.Now().Add(time.Hour)
	return r
}

// nasty is text that tries to be more than text.
const nasty = "<script>alert(1)</script>\x1b[31m\u202e\"'><b>"

// fields matches the editable fields, which must contain the original text.
var fields = regexp.MustCompile(`(?s) value="[^"]*"|<textarea.*?</textarea>`)

func TestPages_TextOfOthers_IsShownAsText(t *testing.T) {
	store := memory.New()
	r := full("bad", task.Failed)
	r.Owner, r.Key, r.Attempts[0].WorkerID = nasty, nasty, nasty
	r.Metadata, r.Payload = map[string]string{nasty: nasty}, []byte(nasty)
	r.Outcome.Failure = &task.Failure{Reason: nasty, Message: strings.Repeat(nasty, 1000)}
	r.Attempts[0].Failure = &task.Failure{Reason: nasty, Message: strings.Repeat(nasty, 1000)}
	big := full("big", task.Succeeded)
	big.Outcome.Failure, big.Outcome.Result = nil, []byte(strings.Repeat("é<b>", 1<<20))
	binary := full("binary", task.Succeeded)
	binary.Outcome.Failure, binary.Outcome.Result = nil, []byte("\x00\xff<b>")
	storetest.Write(t, store, storetest.New(r), storetest.New(big), storetest.New(binary))
	s := open(t, store, nil)
	for _, path := range []string{"tasks", "tasks/bad", "tasks/big", "tasks/binary", "failures", "try?task=bad", "tasks?reason=" + url.QueryEscape(nasty), "bulk?do=retry&reason=" + url.QueryEscape(nasty)} {
		code, _, text := s.get(path)
		if code != http.StatusOK {
			t.Errorf("%s: status %d: %s", path, code, text)
		}
		if strings.Contains(text, "<script>alert") || strings.Contains(text, "<b>") || strings.ContainsAny(fields.ReplaceAllString(text, ""), "\x1b\u202e") {
			t.Errorf("%s contains text of others as it is", path)
		}
		if len(text) > 1<<20 {
			t.Errorf("%s has %d bytes", path, len(text))
		}
	}
	if _, _, text := s.get("tasks/binary"); !strings.Contains(text, "00 ff 3c 62 3e") {
		t.Errorf("binary data is not shown as numbers: %s", text)
	}
	if _, _, text := s.get("tasks/big/result"); len(text) != 5<<20 {
		t.Errorf("the download has %d bytes", len(text))
	}
}

func TestTask_PayloadAndResultInBlobStore_AreDescribed(t *testing.T) {
	store := memory.New()
	r := full("large", task.Succeeded)
	r.Outcome.Failure, r.Payload, r.Outcome.Result = nil, nil, nil
	r.Blob, r.Outcome.Blob = &task.Blob{Key: "a", Size: 5 << 30}, &task.Blob{Key: "b", Size: 1 << 20}
	storetest.Write(t, store, storetest.New(r))
	s := open(t, store, nil)
	code, _, text := s.get("tasks/large")
	if code != http.StatusOK || !strings.Contains(text, "5,368,709,120 bytes") || !strings.Contains(text, "1,048,576 bytes") {
		t.Errorf("status %d: %s", code, text)
	}
	if strings.Contains(text, "large/payload") || !strings.Contains(text, "large/result") {
		t.Errorf("only the result is small enough to be downloaded: %s", text)
	}
	if code, _, text := s.get("try?task=large"); code != http.StatusOK {
		t.Errorf("submit again: status %d: %s", code, text)
	}
}

func TestSignIn_Tokens_DecideWhatPagesShowAndDo(t *testing.T) {
	store := memory.New()
	storetest.Write(t, store, storetest.New(full("t1", task.Failed)))
	s := open(t, store, map[string]string{"watcher": "observe: true", "boss": "administer: true"})
	if _, at, _ := s.get("tasks?state=FAILED"); at != "signin?back="+url.QueryEscape("/console/tasks?state=FAILED") {
		t.Errorf("without a token, the page is %s", at)
	}
	if code, _, text := s.post("signin", "token", "rpt_wrong"); code != http.StatusForbidden || !strings.Contains(text, words["WrongToken"].en) {
		t.Errorf("a wrong token: %d %s", code, text)
	}
	if code, at, _ := s.post("signin", "token", s.tokens["watcher"], "back", "//evil.example/console/"); code != http.StatusOK || at != "" {
		t.Errorf("after signing in: %d %s", code, at)
	}
	_, _, text := s.get("tasks/t1")
	if !strings.Contains(text, words["Withheld"].en) || strings.Contains(text, `/cancel"`) || strings.Contains(text, `/retry"`) || strings.Contains(text, "payload") && strings.Contains(text, "&#34;payload") {
		t.Errorf("an observer sees: %s", text)
	}
	if code, _, _ := s.get("tasks/t1/payload"); code != http.StatusForbidden {
		t.Errorf("an observer gets the payload: %d", code)
	}
	if code, _, _ := s.post("tasks/t1/retry"); code != http.StatusForbidden {
		t.Errorf("an observer retries a task by a forged form: %d", code)
	}
	testkit.Eventually(t, "the log names the refused change", func() bool {
		return strings.Contains(s.log.String(), `msg="console: tasks/t1/retry" form="" principal=watcher`) && strings.Contains(s.log.String(), "code=PermissionDenied")
	})
	s.post("signout")
	if _, at, _ := s.get("tasks"); !strings.HasPrefix(at, "signin") {
		t.Errorf("after signing out, the page is %s", at)
	}
	s.post("signin", "token", s.tokens["boss"])
	if code, at, text := s.post("tasks/t1/retry"); code != http.StatusOK || at != "tasks/t1" || !strings.Contains(text, "queued") {
		t.Errorf("an administrator retries: %d %s %s", code, at, text)
	}
	for range maxFailures - 1 {
		if code, _, _ := s.post("signin", "token", "x"); code != http.StatusForbidden {
			t.Errorf("a wrong token after two sign-ins: %d", code)
		}
	}
	if code, _, _ := s.post("signin", "token", s.tokens["boss"]); code != http.StatusTooManyRequests {
		t.Errorf("after five wrong tokens within a minute: %d", code)
	}
}

func TestForm_OfAnotherSite_IsRefused(t *testing.T) {
	s := open(t, memory.New(), nil)
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, s.url+"functions/pause", strings.NewReader("function=f"))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Sec-Fetch-Site", "cross-site")
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	resp, err := s.browser.Do(req)
	if code, _, _ := s.read(resp, err); code != http.StatusForbidden {
		t.Errorf("got %d", code)
	}
}

// TestForm_LargeWithoutPayload_IsNotRead: everyone can send these forms, so they must not fill
// the memory.
func TestForm_LargeWithoutPayload_IsNotRead(t *testing.T) {
	s := open(t, memory.New(), nil)
	if _, _, text := s.post("language", "to", "es", "x", strings.Repeat("x", 1<<20)); !strings.Contains(text, `lang="en"`) {
		t.Error("a form of 1 MiB changes the language")
	}
	if code, at, text := s.post("try", "function", "f", "limit", "60", "payload", strings.Repeat("x", 1<<20)); code != http.StatusOK || !strings.HasPrefix(at, "tasks/") {
		t.Errorf("a payload of 1 MiB: %d %s %.300s", code, at, text)
	}
}

// TestStream_OpenPage_GetsWhatChanges: the first event has all cells of the page, later ones
// only those that have changed. Close ends the stream.
func TestStream_OpenPage_GetsWhatChanges(t *testing.T) {
	s := open(t, memory.New(), nil)
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, s.url, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Accept", "text/event-stream")
	resp, err := s.browser.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	events := bufio.NewScanner(resp.Body)
	until := func(what string) {
		t.Helper()
		for events.Scan() {
			if strings.Contains(events.Text(), what) {
				return
			}
		}
		t.Fatalf("the stream has ended without %s: %v", what, events.Err())
	}
	until(`"all":true`)
	s.post("try", "function", "f", "payload", "1", "limit", "60")
	until(`"queued f":"1"`)
	s.console.Close()
	for events.Scan() { // until the stream ends
		if line := events.Text(); line == "event: end" {
			t.Errorf("after %q, the browser would load the page from a balancer that has stopped", line)
		}
	}
}

// reader is a browser that leaves after the first event.
type reader struct {
	*httptest.ResponseRecorder
	leave context.CancelFunc
	limit time.Time
}

func (r *reader) FlushError() error                  { r.leave(); return nil }
func (r *reader) SetWriteDeadline(t time.Time) error { r.limit = t; return nil }

// TestStream_NothingChanges_HasNoLimit: by HTTP/2, a limit ends the stream even if nothing is
// written.
func TestStream_NothingChanges_HasNoLimit(t *testing.T) {
	s := open(t, memory.New(), nil)
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	req := httptest.NewRequestWithContext(ctx, http.MethodGet, "/console/", nil)
	req.Header.Set("Accept", "text/event-stream")
	r := &reader{httptest.NewRecorder(), leave, time.Now()}
	s.console.ServeHTTP(r, req)
	if r.Body.Len() == 0 || !r.limit.IsZero() {
		t.Errorf("after an event of %d bytes, the stream ends at %v", r.Body.Len(), r.limit)
	}
}
