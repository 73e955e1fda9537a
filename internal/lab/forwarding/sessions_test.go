package forwarding

import (
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"sync/atomic"
	"testing"
	"time"

	"reparto/internal/server"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

// serveThree starts the servers a, b and c, each with a worker of that ID.
func (b *balancer) serveThree(handler func(name string) http.HandlerFunc) {
	for _, name := range []string{"a", "b", "c"} {
		s := startServer(b.t, "127.0.0.1:0", handler(name))
		b.startWorker(testkit.Dial(b.t, b.grpc), s.URL+"/v1", worker.Options{ID: name, Slots: 4}).WaitFor(b.t, "registered")
	}
}

func TestSession_InAHeader_StaysAtItsServer(t *testing.T) {
	for _, header := range []string{"Mcp-Session-Id", "X-Session"} {
		b := startBalancer(t, server.Options{})
		b.sessions = []string{"x-session"}
		b.serveThree(func(name string) http.HandlerFunc {
			return func(w http.ResponseWriter, r *http.Request) {
				w.Header().Set(header, name)
				fmt.Fprint(w, name, r.Header[header])
			}
		})
		servers := map[string]bool{}
		for range 3 {
			first := b.do("POST", "/http/llm", "")
			name := first.body[:1]
			servers[name] = true
			for range 3 {
				b.do("POST", "/http/llm", "", header+": "+first.header.Get(header)).want(t, 200, name+"["+name+"]")
			}
		}
		if len(servers) < 2 {
			t.Errorf("all sessions are at %v", servers)
		}
		b.do("POST", "/http/llm", "", header+": reparto-000000000000~gone").want(t, 200, "[gone]")
	}
}

func TestSession_InACookie_CountsOnAtItsServer(t *testing.T) {
	b := startBalancer(t, server.Options{})
	b.sessions = []string{"cookie:sid"}
	b.serveThree(func(name string) http.HandlerFunc {
		var items atomic.Int32
		return func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Cookie") != "sid="+name+"; theme=dark" {
				items.Store(0)
				w.Header()["Set-Cookie"] = []string{"sid=" + name + "; Path=/v1; Domain=inside.test", "theme=dark"}
			}
			fmt.Fprint(w, items.Add(1))
		}
	})
	b.client.Jar, _ = cookiejar.New(nil)
	for i, path := range []string{"/http/llm/cart/add", "/http/llm", "/http/llm/", "/http/llm/b", "/http/llm/c/d"} {
		b.do("POST", path, "").want(t, 200, fmt.Sprint(i+1))
	}
}

func TestMCPEvents_WorkerStops_EndAtOnceWhileOtherAnswersFinish(t *testing.T) {
	b := startBalancer(t, server.Options{})
	proceed := make(chan struct{})
	s := startServer(t, "127.0.0.1:0", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		say(w, "first")
		await(r, proceed)
		say(w, "last")
	})
	log, stop := b.runWorker(b.conn, s.URL+"/v1", worker.Options{Slots: 3, DrainTimeout: time.Hour})
	log.WaitFor(t, "registered")
	open := func(method string, headers ...string) *http.Response {
		resp, err := b.open(method, "/http/llm/mcp", "", headers...)
		if err != nil {
			t.Fatal(err)
		}
		readPart(t, resp, "first")
		return resp
	}
	const session = "Mcp-Session-Id: 1"
	events, call, plain := open("GET", session), open("POST", session), open("GET") //nolint:bodyclose // read does
	stopped := make(chan error, 1)
	go func() { stopped <- stop() }()
	if rest := read(events, nil); rest.body != "" || rest.err != nil {
		t.Errorf("the events end with %q, %v", rest.body, rest.err)
	}
	close(proceed)
	read(call, nil).want(t, 200, "last")
	read(plain, nil).want(t, 200, "last")
	if err := <-stopped; err != nil {
		t.Error(err)
	}
}
