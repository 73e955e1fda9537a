package forwarding

import (
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"sync/atomic"
	"testing"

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
