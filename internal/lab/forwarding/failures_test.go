package forwarding

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/api/admission"
	"reparto/internal/engine/dispatch"
	"reparto/internal/server"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
	"reparto/worker"
)

// breakOff writes "one", and closes its connection when the test has read that.
func breakOff(wasRead <-chan struct{}, runs *atomic.Int32) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		runs.Add(1)
		if r.URL.RawQuery != "" {
			w.Header().Set("Content-Length", r.URL.RawQuery)
		}
		say(w, "one")
		await(r, wasRead)
		panic(http.ErrAbortHandler)
	}
}

func TestAnswer_BreaksOff_IsAnErrorAndIsNotRepeated(t *testing.T) {
	eachProtocol(t, func(t *testing.T, b *balancer) {
		wasRead, runs := make(chan struct{}), new(atomic.Int32)
		b.serve(breakOff(wasRead, runs))
		for _, length := range []string{"", "6"} {
			resp := b.begin("/http/llm/?"+length, "one")
			wasRead <- struct{}{}
			if got := read(resp, nil); got.err == nil {
				t.Errorf("with the length %q, the answer looks whole", length)
			}
		}
		if runs.Load() != 2 {
			t.Errorf("2 requests ran %d times", runs.Load())
		}
		b.do("GET", "/metrics", "").want(t, 200, `reparto_http_request_seconds_count{route="/http/{name}/{path...}",status="502"} 2`)
	})
}

func TestAnswer_BreaksOffInHTTP10_IsAnError(t *testing.T) {
	b := startBalancer(t, server.Options{API: api.Options{AddressLimits: admission.Limits{Connections: 100}}})
	wasRead := make(chan struct{})
	b.serve(breakOff(wasRead, new(atomic.Int32)))
	resp, err := b.raw("GET /http/llm/ HTTP/1.0")
	if err != nil {
		t.Fatal(err)
	}
	readPart(t, resp, "one")
	close(wasRead)
	if got := read(resp, nil); got.err == nil {
		t.Error("the answer looks whole")
	}
}

func TestServer_LostBeforeTheHead_Is502WithoutItsAddress(t *testing.T) {
	b := startBalancer(t, server.Options{})
	var runs atomic.Int32
	s, log := b.serve(func(http.ResponseWriter, *http.Request) {
		runs.Add(1)
		panic(http.ErrAbortHandler)
	})
	got := b.do("GET", "/http/llm/", "")
	got.want(t, 502, "has not answered")
	if runs.Load() != 1 || strings.Contains(got.body, "127.0.0.1") {
		t.Errorf("after %d runs: %s", runs.Load(), got.body)
	}
	log.WaitFor(t, "has not answered.*"+s.URL)
}

func TestWorker_Lost_Is502OrAnAbortAndNothingIsRepeated(t *testing.T) {
	b := startBalancer(t, server.Options{Dispatch: dispatch.Options{ReconnectWindow: -1}})
	arrived := make(chan struct{}, 4)
	s := startServer(t, "127.0.0.1:0", func(w http.ResponseWriter, r *http.Request) {
		arrived <- struct{}{}
		if r.URL.RawQuery == "speak" {
			say(w, "one")
		}
		await(r, nil)
	})
	relay := servers.NewRelay(t, b.grpc)
	b.startWorker(testkit.Dial(t, relay.Address), s.URL+"/v1", worker.Options{Slots: 2}).WaitFor(t, "registered")
	silent := b.later("POST", "/http/llm/")
	testkit.Receive(t, "the request", arrived)
	speaking := b.begin("/http/llm/?speak", "one")
	b.serve(echo) // which would answer a repeat
	relay.Set(servers.Cut)
	testkit.Receive(t, "the answer", silent).want(t, 502, "WORKER_LOST")
	if got := read(speaking, nil); got.err == nil {
		t.Errorf("the answer looks whole, with %q", got.body)
	}
}

func TestStreamCall_RequestWhoseWorkerIsLost_IsNotRepeated(t *testing.T) {
	b := startBalancer(t, server.Options{})
	ctx, lose := context.WithCancel(t.Context())
	defer lose()
	work, _ := testkit.Register(ctx, t, b.conn, &pb.Register{Functions: []string{"/http/llm"}, Slots: 1, Forwards: true})
	request := &pb.SubmitRequest{Function: "/http/llm", Metadata: map[string]string{"http:method": "POST"}}
	call, err := pb.NewTaskServiceClient(b.conn).StreamCall(t.Context(), request)
	if err != nil {
		t.Fatal(err)
	}
	if frame, err := work.Recv(); len(frame.GetAssignTasks()) != 1 {
		t.Fatal(frame, err)
	}
	b.serve(unreached(t))
	lose()
	if got, err := call.Recv(); got.GetOutcome().GetFailure().GetReason() != "WORKER_LOST" {
		t.Errorf("got %v, %v; want WORKER_LOST", got, err)
	}
}

func TestTimeout_Passes_Is504OrAnAbort(t *testing.T) {
	b := startBalancer(t, server.Options{})
	b.serve(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.RawQuery == "speak" {
			say(w, "one")
		}
		await(r, nil)
	})
	b.do("POST", "/http/llm/", "", "Reparto-Timeout: 50ms").want(t, 504, "TASK_EXPIRED")
	testkit.Eventually(t, "the head comes in time", func() bool {
		got := b.do("POST", "/http/llm/?speak", "", "Reparto-Timeout: 200ms")
		if got.status == 200 && got.err == nil {
			t.Fatal("the answer looks whole")
		}
		return got.status == 200
	})
}

func TestCaller_Leaves_FreesTheServerAndTheSlot(t *testing.T) {
	eachProtocol(t, func(t *testing.T, b *balancer) {
		left := make(chan struct{}, 2)
		b.serve(func(w http.ResponseWriter, r *http.Request) {
			say(w, "one")
			await(r, nil)
			left <- struct{}{}
		})
		for range 2 {
			_ = b.begin("/http/llm/", "one").Body.Close()
			testkit.Receive(t, "the server's request ends", left)
		}
	})
}

// load sends numbered POSTs from several callers, and counts how often servers see each.
type load struct {
	mu      sync.Mutex
	seen    map[string]int
	answers map[string]answer

	stopped atomic.Bool
	callers sync.WaitGroup
}

const loadCallers = 8

var loadPadding = strings.Repeat(".", 40<<10) // several pieces

func newLoad() *load { return &load{seen: map[string]int{}, answers: map[string]answer{}} }

func (l *load) handle(w http.ResponseWriter, r *http.Request) {
	l.mu.Lock()
	l.seen[r.URL.RawQuery]++
	l.mu.Unlock()
	say(w, r.URL.RawQuery)
	_, _ = io.WriteString(w, loadPadding)
}

func (l *load) start(b *balancer) {
	for caller := range loadCallers {
		l.callers.Go(func() {
			for i := 0; !l.stopped.Load(); i++ {
				id := fmt.Sprint(caller, "-", i)
				got := b.do("POST", "/http/llm/?"+id, "body")
				got.body = strings.Replace(got.body, loadPadding, " whole", 1)
				l.mu.Lock()
				l.answers[id] = got
				l.mu.Unlock()
			}
		})
	}
	b.t.Cleanup(l.stop)
}

func (l *load) stop() {
	l.stopped.Store(true)
	l.callers.Wait()
}

// advance waits until the servers have seen n more requests.
func (l *load) advance(t *testing.T, n int) {
	t.Helper()
	count := func() int {
		l.mu.Lock()
		defer l.mu.Unlock()
		return len(l.seen)
	}
	goal := count() + n
	testkit.Eventually(t, "requests are served", func() bool { return count() >= goal })
}

// check ends the load, and returns the requests that have failed visibly. All others must be right.
func (l *load) check(t *testing.T) (failed []answer) {
	t.Helper()
	l.stop()
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, got := range l.answers {
		switch {
		case l.seen[id] > 1:
			t.Errorf("servers have seen request %s %d times", id, l.seen[id])
		case got.err != nil || got.status == http.StatusBadGateway:
			failed = append(failed, got)
		case got.status != 200 || got.body != id+" whole":
			t.Errorf("request %s has the answer %d %.200q", id, got.status, got.body)
		}
	}
	t.Logf("of %d requests, %d have failed", len(l.answers), len(failed))
	return failed
}

func TestConnection_CutUnderLoad_NoRequestFailsOrRunsTwice(t *testing.T) {
	b := startBalancer(t, server.Options{Dispatch: dispatch.Options{ReconnectWindow: testkit.Patience}})
	l, relay := newLoad(), servers.NewRelay(t, b.grpc)
	s := startServer(t, "127.0.0.1:0", l.handle)
	b.startWorker(testkit.Dial(t, relay.Address), s.URL+"/v1", worker.Options{Slots: 4}).WaitFor(t, "registered")
	l.start(b)
	for range 5 {
		l.advance(t, 50)
		relay.Set(servers.Cut)
		relay.Set(servers.None)
	}
	l.advance(t, 50)
	for _, got := range l.check(t) {
		t.Errorf("a request has failed: %d %.300q, %v", got.status, got.body, got.err)
	}
}

func TestServer_KilledAndRestartedUnderLoad_OnlyItsOpenRequestsFail(t *testing.T) {
	const slots, kills = 2, 2
	b := startBalancer(t, server.Options{})
	l, address := newLoad(), testkit.FreePort(t)
	s := startServer(t, address, l.handle)
	b.startWorker(b.conn, s.URL+"/v1", worker.Options{Slots: slots}).WaitFor(t, "registered")
	l.start(b)
	for range kills {
		l.advance(t, 50)
		kill(s)
		b.awaitPause()
		s = startServer(t, address, l.handle)
	}
	l.advance(t, 50)
	if failed := l.check(t); len(failed) > slots*kills {
		t.Errorf("%d requests have failed, but only %d were open: %.2000v", len(failed), slots*kills, fmt.Sprint(failed))
	}
}

func TestBalancer_Stops_OpenAnswerEndsWhole(t *testing.T) {
	b := startBalancer(t, server.Options{DrainTimeout: testkit.Patience})
	proceed := make(chan struct{})
	b.serve(func(w http.ResponseWriter, r *http.Request) {
		say(w, "one")
		await(r, proceed)
		say(w, "two")
	})
	open := b.begin("/http/llm/", "one")
	stopped := make(chan error, 1)
	go func() { stopped <- b.stop() }()
	testkit.Eventually(t, "the balancer drains", func() bool { return b.do("GET", "/readyz", "").status == 503 })
	b.do("POST", "/http/llm/", "").want(t, 503, "DRAINING")
	close(proceed)
	read(open, nil).want(t, 200, "two")
	if err := testkit.Receive(t, "the balancer stops", stopped); err != nil {
		t.Error(err)
	}
}

func TestBalancer_StopsBeforeTheHead_SaysWhetherTheRequestMayHaveRun(t *testing.T) {
	b := startBalancer(t, server.Options{DrainTimeout: time.Millisecond})
	arrived := make(chan struct{})
	b.serve(func(_ http.ResponseWriter, r *http.Request) {
		close(arrived)
		await(r, nil)
	})
	running := b.later("POST", "/http/llm/pay")
	testkit.Receive(t, "the server has the request", arrived)
	_ = b.stop() // it reports the unfinished call
	testkit.Receive(t, "the answer", running).want(t, 502, "may have run")
}

func TestMaxWait_Passes_Is503(t *testing.T) {
	b := startBalancer(t, server.Options{})
	b.serve(echo)
	admin := pb.NewAdminServiceClient(b.conn)
	limits := &pb.FunctionLimits{MaxWait: durationpb.New(time.Millisecond)}
	if _, err := admin.SetFunctionLimits(t.Context(), &pb.SetFunctionLimitsRequest{Function: "/http/llm", Limits: limits}); err != nil {
		t.Fatal(err)
	}
	if _, err := admin.PauseFunction(t.Context(), &pb.PauseFunctionRequest{Function: "/http/llm"}); err != nil {
		t.Fatal(err)
	}
	b.do("POST", "/http/llm/", "").want(t, 503, "TASK_EXPIRED")
}
