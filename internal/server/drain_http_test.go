package server

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"net/http/httptrace"
	"strings"
	"testing"

	"reparto/internal/test/testkit"
	"reparto/worker"
)

// reply is what a client of the HTTP port got.
type reply struct {
	code int
	body string
	err  error
}

// send sends a request and does not wait for the response.
func (w *watched) send(method, path string, headers ...string) <-chan reply {
	w.Helper()
	req, err := http.NewRequestWithContext(w.Context(), method, "http://"+w.s.HTTPAddr().String()+path, strings.NewReader("1"))
	if err != nil {
		w.Fatal(err)
	}
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		req.Header.Set(name, value)
	}
	sent, got := make(chan struct{}, 1), make(chan reply, 1)
	req = req.WithContext(httptrace.WithClientTrace(req.Context(), &httptrace.ClientTrace{
		WroteRequest: func(httptrace.WroteRequestInfo) { sent <- struct{}{} },
	}))
	defer func() { testkit.Receive(w, "the request is sent", sent) }()
	go func() {
		client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
		resp, err := client.Do(req)
		if err != nil {
			got <- reply{err: err}
			return
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		got <- reply{resp.StatusCode, string(body), err}
	}()
	return got
}

// TestDrain_HTTPRequestsOpen_AllAreAnswered stops a balancer while a client waits for a
// task, another polls and a third reads events.
func TestDrain_HTTPRequestsOpen_AllAreAnswered(t *testing.T) {
	w := watch(t, Options{Store: "memory:"})
	letGo := make(chan struct{})
	leave := w.hire(worker.Handlers{"hold": func(ctx context.Context, _ worker.Task) ([]byte, error) {
		select {
		case <-letGo:
		case <-ctx.Done():
		}
		return []byte("held"), nil
	}})
	defer leave()
	call := w.send("POST", "/v1/functions/hold")
	if r := testkit.Receive(t, "a durable task", w.send("POST", "/v1/functions/later", "Prefer: respond-async", "Idempotency-Key: a")); r.code != 202 {
		t.Fatal(r)
	}
	events, err := http.Get("http://" + w.s.HTTPAddr().String() + "/v1/tasks/a/events")
	if err != nil {
		t.Fatal(err)
	}
	defer events.Body.Close()
	if line, err := bufio.NewReader(events.Body).ReadString('\n'); err != nil || !strings.HasPrefix(line, "id: ") {
		t.Fatal(line, err)
	}
	poll := w.send("GET", "/v1/tasks/a?wait=60s")
	testkit.Eventually(t, "the task runs", func() bool { return w.s.dispatch.Info().Running == 1 })

	w.end()
	testkit.Eventually(t, "the balancer is stopping", func() bool { return w.s.dispatch.Info().Draining })
	if r := testkit.Receive(t, "an answer to a late request", w.send("POST", "/v1/functions/hold")); r.code != 503 || !strings.Contains(r.body, "DRAINING") {
		t.Errorf("late request: %+v", r)
	}
	close(letGo)
	if r := testkit.Receive(t, "the result", call); r.code != 200 || r.body != "held" {
		t.Errorf("call: %+v", r)
	}
	if r := testkit.Receive(t, "the end of the poll", poll); r.code != 200 || !strings.Contains(r.body, `"done": false`) {
		t.Errorf("poll: %+v", r)
	}
	if rest, err := io.ReadAll(events.Body); err != nil || !strings.Contains(string(rest), "event: end\n") || !strings.Contains(string(rest), "DRAINING") {
		t.Errorf("events: %q, %v", rest, err)
	}
}
