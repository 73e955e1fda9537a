// Package forwarding tests HTTP servers as workers: a caller, the balancer's HTTP port, a worker and a server, on real
// sockets.
package forwarding

import (
	"bufio"
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/cli/forwarder"
	"reparto/internal/server"
	"reparto/internal/test/testkit"
	"reparto/internal/wire/forward"
	"reparto/worker"
)

// balancer is a running balancer, and an HTTP client for it.
type balancer struct {
	t          *testing.T
	grpc, http string // addresses
	conn       *grpc.ClientConn
	client     *http.Client
	stop       func() error
	// workerToken identifies the workers that the test starts.
	workerToken string
	// keepsConnections gives them --forward-keep-alive.
	keepsConnections bool
	// sessions are their arguments of --forward-session.
	sessions []string
}

func startBalancer(t *testing.T, o server.Options) *balancer {
	t.Helper()
	o.Address, o.HTTP.Address, o.Store = "127.0.0.1:0", "127.0.0.1:0", "memory:"
	if o.DrainTimeout == 0 {
		o.DrainTimeout = time.Second
	}
	s, err := server.Listen(o)
	if err != nil {
		t.Fatal(err)
	}
	b := &balancer{t: t, grpc: s.Addr().String(), http: s.HTTPAddr().String(), stop: testkit.Background(t, s.Run)}
	b.conn = testkit.Dial(t, b.grpc)
	b.client = &http.Client{
		Transport:     &http.Transport{DisableCompression: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Timeout:       testkit.Patience,
	}
	t.Cleanup(b.client.CloseIdleConnections)
	return b
}

// useHTTP2 makes the client speak HTTP/2. Call it before the first request.
func (b *balancer) useHTTP2() {
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true)
	b.client.Transport.(*http.Transport).Protocols = protocols
}

// eachProtocol runs a test with a client of HTTP/1.1, and with one of HTTP/2.
func eachProtocol(t *testing.T, test func(*testing.T, *balancer)) {
	t.Helper()
	t.Run("HTTP1", func(t *testing.T) { test(t, startBalancer(t, server.Options{})) })
	t.Run("HTTP2", func(t *testing.T) {
		b := startBalancer(t, server.Options{})
		b.useHTTP2()
		test(t, b)
	})
}

// startServer runs an HTTP server at an address until the test ends. It answers the probes for /v1 itself.
func startServer(t *testing.T, address string, handle http.HandlerFunc) *httptest.Server {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	s := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet && r.RequestURI == "/v1" {
			http.NotFound(w, r)
		} else {
			handle(w, r)
		}
	})}}
	s.Start()
	t.Cleanup(func() { kill(s) })
	return s
}

// kill ends a server as the death of its process does. It does not wait for the handlers.
func kill(s *httptest.Server) { _ = s.Config.Close() }

// serve starts a server and its worker for the name llm, and waits until that is registered.
func (b *balancer) serve(handle http.HandlerFunc) (*httptest.Server, *testkit.Output) {
	b.t.Helper()
	s := startServer(b.t, "127.0.0.1:0", handle)
	log := b.startWorker(b.conn, s.URL+"/v1", worker.Options{Slots: 1})
	log.WaitFor(b.t, "registered")
	return s, log
}

// startWorker runs what reparto-worker --forward llm=URL does, and returns its log.
func (b *balancer) startWorker(conn *grpc.ClientConn, url string, o worker.Options) *testkit.Output {
	b.t.Helper()
	log, _ := b.runWorker(conn, url, o)
	return log
}

// runWorker is like startWorker, and also returns a function that stops the worker.
func (b *balancer) runWorker(conn *grpc.ClientConn, url string, o worker.Options) (_ *testkit.Output, stop func() error) {
	b.t.Helper()
	s, err := forwarder.Parse("llm=" + url)
	if err != nil {
		b.t.Fatal(err)
	}
	s.KeepAlive, s.WorkerID = b.keepsConnections, o.ID
	for _, place := range b.sessions {
		if err := s.AddSession(place); err != nil {
			b.t.Fatal(err)
		}
	}
	log := new(testkit.Output)
	o.Log = log.Logger(slog.LevelInfo)
	if o.DrainTimeout == 0 {
		o.DrainTimeout = time.Second
	}
	stop = testkit.Background(b.t, func(ctx context.Context) error {
		if b.workerToken != "" {
			ctx = metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+b.workerToken)
		}
		return s.Serve(ctx, o.Log, func(ctx context.Context, h worker.Handlers) error { return worker.Run(ctx, conn, h, o) })
	})
	b.t.Cleanup(func() {
		if b.t.Failed() {
			b.t.Logf("the worker's log:\n%s", log)
		}
	})
	return log, stop
}

// offer runs a worker with its own handler for /http/llm, and waits until it is registered.
func (b *balancer) offer(o worker.Options, handle worker.Handler) (stop func() error) {
	b.t.Helper()
	return b.offerWith(false, o, handle)
}

// offerAsServer is like offer, for a worker that says that it forwards.
func (b *balancer) offerAsServer(handle worker.Handler) (stop func() error) {
	b.t.Helper()
	return b.offerWith(true, worker.Options{}, handle)
}

func (b *balancer) offerWith(forwards bool, o worker.Options, handle worker.Handler) (stop func() error) {
	b.t.Helper()
	log := new(testkit.Output)
	o.Log = log.Logger(slog.LevelInfo)
	stop = testkit.Background(b.t, func(ctx context.Context) error {
		if forwards {
			ctx = forward.AsForwarder(ctx)
		}
		return worker.Run(ctx, b.conn, worker.Handlers{"/http/llm": handle}, o)
	})
	log.WaitFor(b.t, "registered")
	return stop
}

// open sends a request, and returns the response with its body unread. Each header is "Name: value".
func (b *balancer) open(method, path, body string, headers ...string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(b.t.Context(), method, "http://"+b.http+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		req.Header.Add(name, value)
	}
	return b.client.Do(req)
}

// answer is a response that has been read. err is set unless it was whole.
type answer struct {
	status int
	header http.Header
	body   string
	err    error
}

func read(resp *http.Response, err error) answer {
	if err != nil {
		return answer{err: err}
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return answer{resp.StatusCode, resp.Header, string(body), err}
}

// do is like open, and reads the response. It may be called concurrently.
func (b *balancer) do(method, path, body string, headers ...string) answer {
	return read(b.open(method, path, body, headers...))
}

// later is like do, and does not wait.
func (b *balancer) later(method, path string, headers ...string) <-chan answer {
	done := make(chan answer, 1)
	go func() { done <- b.do(method, path, "", headers...) }()
	return done
}

// raw sends a request line that Go's client might change, and returns the response with its body unread.
func (b *balancer) raw(line string) (*http.Response, error) {
	conn, err := new(net.Dialer).DialContext(b.t.Context(), "tcp", b.http)
	if err != nil {
		return nil, err
	}
	b.t.Cleanup(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(testkit.Patience))
	if _, err := io.WriteString(conn, line+"\r\nHost: localhost\r\n\r\n"); err != nil {
		return nil, err
	}
	return http.ReadResponse(bufio.NewReader(conn), nil)
}

// want fails the test unless the answer is whole, with this status, and with this text in its body.
func (a answer) want(t *testing.T, status int, text string) {
	t.Helper()
	if a.err != nil || a.status != status || !strings.Contains(a.body, text) {
		t.Errorf("got %d %.500q, %v; want %d with %q", a.status, a.body, a.err, status, text)
	}
}

// function returns the balancer's numbers for /http/llm.
func (b *balancer) function() *pb.Function {
	b.t.Helper()
	resp, err := pb.NewAdminServiceClient(b.conn).ListFunctions(b.t.Context(), &pb.ListFunctionsRequest{})
	if err != nil {
		b.t.Fatal(err)
	}
	for _, f := range resp.GetFunctions() {
		if f.GetName() == "/http/llm" {
			return f
		}
	}
	return nil
}

func (b *balancer) workers() []*pb.Worker {
	b.t.Helper()
	resp, err := pb.NewAdminServiceClient(b.conn).ListWorkers(b.t.Context(), &pb.ListWorkersRequest{})
	if err != nil {
		b.t.Fatal(err)
	}
	return resp.GetWorkers()
}

// awaitPause waits until one of the workers has paused.
func (b *balancer) awaitPause() {
	b.t.Helper()
	testkit.Eventually(b.t, "a worker has paused", func() bool { return slices.ContainsFunc(b.workers(), (*pb.Worker).GetPaused) })
}

// say writes a part of a body, and sends it at once.
func say(w http.ResponseWriter, text string) {
	_, _ = io.WriteString(w, text)
	_ = http.NewResponseController(w).Flush()
}

// await blocks a server's handler until the test closes a channel, or the request ends.
func await(r *http.Request, proceed <-chan struct{}) {
	select {
	case <-proceed:
	case <-r.Context().Done():
	}
}

// readPart reads the next bytes of a body, which must be want.
func readPart(t *testing.T, resp *http.Response, want string) {
	t.Helper()
	got := make([]byte, len(want))
	if _, err := io.ReadFull(resp.Body, got); err != nil || string(got) != want {
		t.Fatalf("the body goes on with %q, %v; want %q", got, err, want)
	}
}

// begin sends a POST, and reads the first bytes of its answer, which must be want.
func (b *balancer) begin(path, want string, headers ...string) *http.Response {
	b.t.Helper()
	resp, err := b.open("POST", path, "", headers...)
	if err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(func() { _ = resp.Body.Close() })
	readPart(b.t, resp, want)
	return resp
}
