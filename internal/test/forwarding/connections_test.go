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
