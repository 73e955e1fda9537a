package proxies

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"

	"reparto/internal/server"
	"reparto/internal/test/testkit"
)

// TestProxy_ForwardedAnswer_IsNotBufferedAndBreaksVisibly: the server goes on only once the client has had the piece
// before, so a proxy that holds any back stops the test.
func TestProxy_ForwardedAnswer_IsNotBufferedAndBreaksVisibly(t *testing.T) {
	testkit.Long(t)
	each(t, func(t *testing.T, program string) {
		b := startBalancerWith(t, server.Options{Store: "memory:", HTTP: server.HTTP{Address: "127.0.0.1:0"}})
		startSteppedServer(t, b).check(t, startProxy(t, program, b, b), "", "break", "length", "length&break")
	})
}

// TestNginx_HTTP10TowardsTheBalancer_BrokenAnswerIsStillAnError: that version is the default of Nginx.
func TestNginx_HTTP10TowardsTheBalancer_BrokenAnswerIsStillAnError(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Program(t, "nginx")
	b := startBalancerWith(t, server.Options{Store: "memory:", HTTP: server.HTTP{Address: "127.0.0.1:0"}})
	startSteppedServer(t, b).check(t, startProxy(t, "nginx", b, b, "proxy_http_version 1.1;", "proxy_http_version 1.0;"), "", "break")
}

// steppedServer answers a POST with its path and "two", and waits for wasRead after each. The query "break" makes it
// break off, and "length" makes it declare a length.
type steppedServer struct {
	wasRead chan struct{}
	posts   atomic.Int32
}

func startSteppedServer(t *testing.T, balancer string) *steppedServer {
	t.Helper()
	s := &steppedServer{wasRead: make(chan struct{}, 2)}
	running := httptest.NewServer(s)
	t.Cleanup(running.Close)
	w := testkit.Start(t, exec.Command(binaries.Path(t, "worker"), "--balancer", balancer, "--forward", "llm="+running.URL))
	w.WaitLine("registered")
	return s
}

const steppedPath = "/a%2Fb//c"

func (s *steppedServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodPost {
		return
	}
	s.posts.Add(1)
	if r.URL.Query().Has("length") {
		w.Header().Set("Content-Length", "15")
	}
	for _, piece := range []string{r.URL.EscapedPath(), "two"} {
		_, _ = io.WriteString(w, piece)
		_ = http.NewResponseController(w).Flush()
		select {
		case <-s.wasRead:
		case <-r.Context().Done():
		}
	}
	if r.URL.Query().Has("break") {
		panic(http.ErrAbortHandler)
	}
	_, _ = io.WriteString(w, "end")
}

func (s *steppedServer) check(t *testing.T, p *proxy, queries ...string) {
	t.Helper()
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: testkit.Patience}
	url := "http://" + p.web + "/http/llm" + steppedPath
	testkit.Eventually(t, "the proxy has found the balancer", func() bool {
		resp, err := client.Get(url)
		return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
	})
	for _, query := range queries {
		resp, err := client.Post(url+"?"+query, "text/plain", strings.NewReader("body"))
		if err != nil {
			t.Fatalf("%q: %v", query, err)
		}
		for _, want := range []string{steppedPath, "two"} {
			got := make([]byte, len(want))
			if _, err := io.ReadFull(resp.Body, got); err != nil || string(got) != want {
				t.Fatalf("%q: got %q, %v; want %q", query, got, err, want)
			}
			s.wasRead <- struct{}{}
		}
		rest, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if isWhole := !strings.Contains(query, "break"); (err == nil) != isWhole || (string(rest) == "end") != isWhole {
			t.Errorf("%q: the answer ends with %q, %v", query, rest, err)
		}
	}
	if n := int(s.posts.Load()); n != len(queries) {
		t.Errorf("%d requests ran %d times", len(queries), n)
	}
}
