package forwarding

import (
	"context"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"reparto/internal/server"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

func TestUpload_ServerRefusesItUnread_CallerGetsThatAnswer(t *testing.T) {
	upload := strings.Repeat("a", 3_000_000)
	for _, keeps := range []bool{false, true} {
		b := startBalancer(t, server.Options{})
		b.keepsConnections = keeps
		b.serve(func(w http.ResponseWriter, _ *http.Request) {
			conn, _, _ := http.NewResponseController(w).Hijack()
			_, _ = io.WriteString(conn, "HTTP/1.1 401 Unauthorized\r\nConnection: close\r\nContent-Length: 6\r\n\r\nno key")
			_ = conn.Close() // with unread bytes, which resets the connection
		})
		for range 30 {
			b.do("POST", "/http/llm/", upload).want(t, 401, "no key")
		}
	}
}

func TestConnections_OnlyWithKeepAlive_ServeSeveralRequests(t *testing.T) {
	const requests = 20
	for _, keeps := range []bool{false, true} {
		b := startBalancer(t, server.Options{})
		b.keepsConnections = keeps
		b.serve(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, r.RemoteAddr) })
		connections := map[string]bool{}
		for range requests {
			connections[b.do("POST", "/http/llm/", "body").body] = true
		}
		if isKept := len(connections) < requests/2; isKept != keeps {
			t.Errorf("with keep-alive %v, %d requests have had %d connections", keeps, requests, len(connections))
		}
	}
}

func TestServer_AtAUnixSocket_GetsRequests(t *testing.T) {
	dir, err := os.MkdirTemp("", "") // the path of a socket must be short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	socket := filepath.Join(dir, "app.sock")
	listener, err := new(net.ListenConfig).Listen(t.Context(), "unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	s := &http.Server{Handler: http.HandlerFunc(echo)}
	testkit.Background(t, func(ctx context.Context) error {
		defer context.AfterFunc(ctx, func() { _ = s.Close() })()
		_ = s.Serve(listener) // ends with Close
		return nil
	})
	b := startBalancer(t, server.Options{})
	b.startWorker(b.conn, "unix:"+socket+":/v1", worker.Options{}).WaitFor(t, "registered")
	b.do("POST", "/http/llm/a", "body").want(t, 200, "POST /v1/a body.")
}

func TestAnswer_HeadOfASmallBodyThatIsLate_ArrivesFirst(t *testing.T) {
	for _, keeps := range []bool{false, true} {
		b := startBalancer(t, server.Options{})
		b.keepsConnections = keeps
		wasRead := make(chan struct{})
		b.serve(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Length", "3")
			say(w, "")
			await(r, wasRead)
			say(w, "one")
		})
		for range 3 {
			resp := b.begin("/http/llm/", "")
			wasRead <- struct{}{}
			read(resp, nil).want(t, 200, "one")
		}
	}
}

func TestAnswer_LargeAndDistinct_ArrivesUnchanged(t *testing.T) {
	body := make([]byte, 5<<20+1)
	_, _ = rand.NewChaCha8([32]byte{}).Read(body)
	eachProtocol(t, func(t *testing.T, b *balancer) {
		b.serve(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.RawQuery == "length" {
				w.Header().Set("Content-Length", strconv.Itoa(len(body)))
			}
			_, _ = w.Write(body)
		})
		for _, query := range []string{"", "length"} {
			if got := b.do("GET", "/http/llm/?"+query, ""); got.err != nil || got.body != string(body) {
				t.Errorf("with %q, %d bytes have arrived that differ: %v", query, len(got.body), got.err)
			}
		}
	})
}

func TestConnections_ServerClosesEachWithoutAnAnswer_GetRunsTwice(t *testing.T) {
	const slots = 8
	b := startBalancer(t, server.Options{})
	b.keepsConnections = true
	var runs atomic.Int32
	var together, callers sync.WaitGroup
	together.Add(slots)
	s := startServer(t, "127.0.0.1:0", func(_ http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/busy":
			together.Done()
			together.Wait()
		case "/crash":
			runs.Add(1)
			panic(http.ErrAbortHandler)
		}
	})
	b.startWorker(b.conn, s.URL, worker.Options{Slots: slots}).WaitFor(t, "registered")
	for range slots {
		callers.Go(func() { b.do("GET", "/http/llm/busy", "") })
	}
	callers.Wait()

	b.do("GET", "/http/llm/crash", "").want(t, http.StatusBadGateway, "has not answered")

	if got := runs.Load(); got > 2 { // once, if the kept connections have timed out
		t.Errorf("the request has run %d times", got)
	}
}

func TestConnections_KeptOneClosesWithoutAnAnswer_RepeatIsAnswered(t *testing.T) {
	b := startBalancer(t, server.Options{})
	b.keepsConnections = true
	var used sync.Map
	b.serve(func(w http.ResponseWriter, r *http.Request) {
		if _, isKept := used.LoadOrStore(r.RemoteAddr, true); isKept {
			panic(http.ErrAbortHandler)
		}
		_, _ = io.WriteString(w, "answer")
	})
	for range 6 {
		b.do("GET", "/http/llm/a", "").want(t, http.StatusOK, "answer")
	}
}

func TestAnswer_ConnectionNamesAHeaderBesideClose_IsWithoutIt(t *testing.T) {
	b := startBalancer(t, server.Options{})
	b.serve(func(w http.ResponseWriter, _ *http.Request) {
		conn, _, _ := http.NewResponseController(w).Hijack()
		_, _ = io.WriteString(conn, "HTTP/1.1 103 Early Hints\r\nConnection: X-Own\r\n\r\n"+
			"HTTP/1.1 200 OK\r\nConnection: close, X-Hop\r\nX-Hop: 1\r\nX-Own: 2\r\nContent-Length: 2\r\n\r\nok")
		_ = conn.Close()
	})

	got := b.do("GET", "/http/llm/a", "")

	got.want(t, http.StatusOK, "ok")
	if got.header.Get("X-Hop") != "" || got.header.Get("X-Own") != "2" {
		t.Errorf("the headers are %v", got.header)
	}
}
