package forwarding

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/server"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
	"reparto/worker"
)

// loadingServer answers with 503 while it loads, and counts its POSTs.
type loadingServer struct {
	url     string
	loading atomic.Bool
	posts   atomic.Int32
}

func startLoadingServer(t *testing.T, loading bool) *loadingServer {
	s := new(loadingServer)
	s.loading.Store(loading)
	running := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			s.posts.Add(1)
		}
		if r.URL.RawQuery == "reload" || r.URL.RawQuery == "crash" {
			s.loading.Store(true)
		}
		switch {
		case r.URL.RawQuery == "crash":
			panic(http.ErrAbortHandler)
		case s.loading.Load():
			http.Error(w, "loading", http.StatusServiceUnavailable)
		default:
			echo(w, r)
		}
	}))
	t.Cleanup(running.Close)
	s.url = running.URL + "/v1"
	return s
}

func TestServer_LoadsWhileIdle_RequestsWaitForIt(t *testing.T) {
	b, s := startBalancer(t, server.Options{}), startLoadingServer(t, true)
	log := b.startWorker(b.conn, s.url, worker.Options{})
	log.WaitFor(t, "not ready.*503")
	b.do("POST", "/http/llm/", "").want(t, 503, "NO_WORKER")
	s.loading.Store(false)
	log.WaitFor(t, "registered")

	s.loading.Store(true)
	b.awaitPause()
	waiting := b.later("POST", "/http/llm/a")
	testkit.Eventually(t, "the request waits", func() bool { return b.function().GetQueued() == 1 })
	s.loading.Store(false)
	testkit.Receive(t, "the answer", waiting).want(t, 200, "POST /v1/a")
	if n := strings.Count(log.String(), "msg=registered"); n != 1 || s.posts.Load() != 1 {
		t.Errorf("the worker has registered %d times, and the server has got %d POSTs", n, s.posts.Load())
	}
}

func TestRequest_Gets503OrNoAnswer_IsNotRepeatedAndTheNextOneWaits(t *testing.T) {
	for query, status := range map[string]int{"reload": 503, "crash": 502} {
		t.Run(query, func(t *testing.T) {
			b, s := startBalancer(t, server.Options{}), startLoadingServer(t, false)
			b.startWorker(b.conn, s.url, worker.Options{}).WaitFor(t, "registered")
			b.do("POST", "/http/llm/?"+query, "").want(t, status, "")
			next := b.later("POST", "/http/llm/next")
			b.awaitPause()
			s.loading.Store(false)
			testkit.Receive(t, "the answer", next).want(t, 200, "POST /v1/next")
			if s.posts.Load() != 2 {
				t.Errorf("2 requests have run %d times", s.posts.Load())
			}
		})
	}
}

// A server that stops gracefully closes its port, and goes on with its answers.
func TestServer_RestartsWithAnOpenAnswer_GetsRequestsMeanwhile(t *testing.T) {
	b, address := startBalancer(t, server.Options{}), testkit.FreePort(t)
	proceed := make(chan struct{})
	old := startServer(t, address, func(w http.ResponseWriter, r *http.Request) {
		say(w, "one")
		await(r, proceed)
		say(w, "two")
	})
	b.startWorker(b.conn, old.URL+"/v1", worker.Options{Slots: 2}).WaitFor(t, "registered")
	open := b.begin("/http/llm/", "one")
	_ = old.Listener.Close()
	refused := b.later("POST", "/http/llm/a")
	b.awaitPause()
	startServer(t, address, echo)
	testkit.Receive(t, "the answer of the new server", refused).want(t, 200, "POST /v1/a")
	close(proceed)
	read(open, nil).want(t, 200, "two")
}

func TestWorker_ReconnectsWhilePaused_PausesAgain(t *testing.T) {
	b, s := startBalancer(t, server.Options{}), startLoadingServer(t, false)
	relay := servers.NewRelay(t, b.grpc)
	b.startWorker(testkit.Dial(t, relay.Address), s.url, worker.Options{}).WaitFor(t, "registered")
	s.loading.Store(true)
	b.awaitPause()
	first := b.workers()[0].GetSessionId()
	relay.Set(servers.Cut)
	relay.Set(servers.None)
	testkit.Eventually(t, "a new session has paused", func() bool {
		all := b.workers()
		return len(all) == 1 && all[0].GetSessionId() != first && all[0].GetPaused()
	})
	s.loading.Store(false)
	b.do("POST", "/http/llm/a", "").want(t, 200, "POST /v1/a")
}

func TestServer_PausedOrGoneForLongerThanRemembered_Is503(t *testing.T) {
	b, s := startBalancer(t, server.Options{API: api.Options{RememberMethods: -1}}), startLoadingServer(t, false)
	if err := b.offerAsServer(never(t))(); err != nil {
		t.Fatal(err)
	}
	testkit.Eventually(t, "the worker has left", func() bool { return len(b.workers()) == 0 })
	b.do("POST", "/http/llm/", "").want(t, 503, "NO_WORKER")

	b.startWorker(b.conn, s.url, worker.Options{}).WaitFor(t, "registered")
	s.loading.Store(true)
	b.awaitPause()
	b.do("POST", "/http/llm/", "").want(t, 503, "NO_WORKER")
	s.loading.Store(false)
	testkit.Eventually(t, "requests are served", func() bool { return b.do("POST", "/http/llm/", "").status == 200 })
}

func (b *balancer) limit(limits *pb.FunctionLimits) {
	b.t.Helper()
	request := &pb.SetFunctionLimitsRequest{Function: "/http/llm", Limits: limits}
	if _, err := pb.NewAdminServiceClient(b.conn).SetFunctionLimits(b.t.Context(), request); err != nil {
		b.t.Fatal(err)
	}
}

func TestName_WithLimitsAndNoWorkerYet_WaitsAsDemand(t *testing.T) {
	b := startBalancer(t, server.Options{})
	b.limit(&pb.FunctionLimits{MaxWait: durationpb.New(time.Millisecond)})
	b.do("POST", "/http/llm/", "").want(t, 503, "TASK_EXPIRED")
	b.limit(&pb.FunctionLimits{MaxWait: durationpb.New(time.Hour)})
	b.do("POST", "/http/llm/", "", "Reparto-Timeout: 1ms").want(t, 504, "TASK_EXPIRED")
	b.do("POST", "/http/other/", "").want(t, 503, "NO_WORKER")

	waiting := b.later("POST", "/http/llm/a")
	testkit.Eventually(t, "the request counts as demand", func() bool {
		return strings.Contains(b.do("GET", "/metrics", "").body, `demand_slots{function="/http/llm"} 1`)
	})
	b.serve(echo)
	testkit.Receive(t, "the answer", waiting).want(t, 200, "POST /v1/a")
}
