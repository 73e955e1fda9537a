package server

import (
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/memnet"
	"reparto/worker"
)

// reply is what a client of the HTTP port got.
type reply struct {
	code int
	body string
	err  error
}

// sendFrom sends a request in simulated time. It returns once the balancer has answered or waits.
func sendFrom(t *testing.T, host *memnet.Host, method, path string, headers ...string) <-chan reply {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, "http://"+siteAddress+path, strings.NewReader("1"))
	if err != nil {
		t.Fatal(err)
	}
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		req.Header.Set(name, value)
	}
	got := make(chan reply, 1)
	go func() {
		dial := func(ctx context.Context, _, address string) (net.Conn, error) { return host.Dial(ctx, address) }
		client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial}}
		resp, err := client.Do(req)
		if err != nil {
			got <- reply{err: err}
			return
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		got <- reply{resp.StatusCode, string(body), err}
	}()
	synctest.Wait()
	return got
}

// TestDrain_HTTPRequestsOpen_AllAreAnswered stops a balancer while a client waits for a
// task, another polls and a third reads events.
func TestDrain_HTTPRequestsOpen_AllAreAnswered(t *testing.T) {
	simulate(t, func(t *testing.T, s *site) {
		host := memnet.New().Host()
		b := s.balancer("a", Options{Store: "memory:", HTTP: HTTP{Address: siteAddress, Listener: host.Listen(siteAddress)}})
		letGo := make(chan struct{})
		b.work(worker.Handlers{"hold": func(ctx context.Context, _ worker.Task) ([]byte, error) {
			select {
			case <-letGo:
			case <-ctx.Done():
			}
			return []byte("held"), nil
		}}, 4)
		testkit.Eventually(t, "the worker is there", func() bool { return b.s.dispatch.Info().Sessions > 0 })
		call := sendFrom(t, host, "POST", "/v1/functions/hold")
		if r := <-sendFrom(t, host, "POST", "/v1/functions/later", "Prefer: respond-async", "Idempotency-Key: a"); r.code != 202 {
			t.Fatal(r)
		}
		events := sendFrom(t, host, "GET", "/v1/tasks/a/events")
		poll := sendFrom(t, host, "GET", "/v1/tasks/a?wait=60s")
		testkit.Eventually(t, "the task runs", func() bool { return b.s.dispatch.Info().Running == 1 })

		stopped := make(chan error)
		go func() { stopped <- b.stop() }()
		synctest.Wait()
		if r := <-sendFrom(t, host, "POST", "/v1/functions/hold"); r.code != 503 || !strings.Contains(r.body, "DRAINING") {
			t.Errorf("late request: %+v", r)
		}
		close(letGo)
		if r := <-call; r.code != 200 || r.body != "held" {
			t.Errorf("call: %+v", r)
		}
		if r := <-poll; r.code != 200 || !strings.Contains(r.body, `"done": false`) {
			t.Errorf("poll: %+v", r)
		}
		if r := <-events; r.err != nil || !strings.HasPrefix(r.body, "id: ") || !strings.Contains(r.body, "event: end\n") || !strings.Contains(r.body, "DRAINING") {
			t.Errorf("events: %+v", r)
		}
		if err := <-stopped; err != nil {
			t.Error(err)
		}
	})
}

func TestDrain_HTTPClientKeepsItsConnection_IsAskedToCloseIt(t *testing.T) {
	simulate(t, func(t *testing.T, s *site) {
		host := memnet.New().Host()
		b := s.balancer("a", Options{Store: "memory:", HTTP: HTTP{Address: siteAddress, Listener: host.Listen(siteAddress)}})
		finish := make(chan struct{})
		b.work(worker.Handlers{"hold": func(context.Context, worker.Task) ([]byte, error) { <-finish; return nil, nil }}, 1)
		testkit.Eventually(t, "the worker is there", func() bool { return b.s.dispatch.Info().Sessions > 0 })
		call := sendFrom(t, host, "POST", "/v1/functions/hold")
		testkit.Eventually(t, "the task runs", func() bool { return b.s.dispatch.Info().Running == 1 })
		dial := func(ctx context.Context, _, address string) (net.Conn, error) { return host.Dial(ctx, address) }
		client := http.Client{Transport: &http.Transport{DialContext: dial}}
		defer client.CloseIdleConnections()
		closes := func() bool {
			resp, err := client.Head("http://" + siteAddress + "/healthz")
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			return resp.Close
		}

		before := closes()
		stopped := make(chan error)
		go func() { stopped <- b.stop() }()
		synctest.Wait()
		if during := closes(); before || !during {
			t.Errorf("the connection closes before the drain: %t, and during it: %t", before, during)
		}
		close(finish)
		<-call
		if err := <-stopped; err != nil {
			t.Error(err)
		}
	})
}
