package forwarding

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/server"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

// problems returns the kind, the function and any subject of each listed problem.
func (b *balancer) problems() string {
	b.t.Helper()
	resp, err := pb.NewAdminServiceClient(b.conn).ListProblems(b.t.Context(), &pb.ListProblemsRequest{})
	if err != nil {
		b.t.Fatal(err)
	}
	var all []string
	for _, p := range resp.GetProblems() {
		all = append(all, strings.TrimSpace(p.GetKind()+" "+p.GetFunction()+" "+p.GetSubject()))
	}
	return strings.Join(all, ", ")
}

func TestProblems_NameIsNoLongerRemembered_IsStillADeadPool(t *testing.T) {
	t.Parallel()
	b := startBalancer(t, server.Options{API: api.Options{RememberMethods: -1}})
	b.serve(echo)
	b.do("POST", "/http/llm/", "").want(t, 200, "")
	drain := &pb.DrainWorkerRequest{WorkerId: b.workers()[0].GetWorkerId()}
	if _, err := pb.NewAdminServiceClient(b.conn).DrainWorker(t.Context(), drain); err != nil {
		t.Fatal(err)
	}
	testkit.Eventually(t, "the worker has left", func() bool { return b.function() == nil })

	b.do("POST", "/http/made-up/", "").want(t, 503, "NO_WORKER")
	b.do("POST", "/http/llm/", "").want(t, 503, "NO_WORKER")

	if got, f := b.problems(), b.function(); got != "unserved /http/llm" || f.GetSucceeded() != 1 || f.GetCalls().GetRefused() == 0 {
		t.Errorf("the problems are %q, and the function is %v", got, f)
	}
}

func TestProblems_ServerDeniesEveryRequest_IsOneUntilASuccess(t *testing.T) {
	t.Parallel()
	b := startBalancer(t, server.Options{})
	b.serve(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/v1/open" {
			http.Error(w, "no key", http.StatusUnauthorized)
		}
	})
	testkit.Eventually(t, "the denials are a problem", func() bool {
		b.do("POST", "/http/llm/", "").want(t, 401, "no key")
		return b.problems() == "denied /http/llm"
	})
	b.do("GET", "/console/function?name=/http/llm", "").want(t, 200, "401 Unauthorized")
	b.do("POST", "/http/llm/open", "").want(t, 200, "")
	testkit.Eventually(t, "the problem has ended", func() bool { return b.problems() == "" })
}

// servePool starts a server for each handler, with the workers w0, w1 and so on.
func (b *balancer) servePool(handlers ...http.HandlerFunc) {
	b.t.Helper()
	for i, handle := range handlers {
		s := startServer(b.t, "127.0.0.1:0", handle)
		b.startWorker(b.conn, s.URL+"/v1", worker.Options{ID: fmt.Sprint("w", i), Slots: 4}).WaitFor(b.t, "registered")
	}
}

// needsKey returns a server that accepts only this key, and fails the request for /v1/crash.
func needsKey(key string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Header.Get("Authorization") != "Bearer "+key:
			http.Error(w, "wrong key", http.StatusUnauthorized)
		case r.URL.Path == "/v1/crash":
			http.Error(w, "crashed", http.StatusInternalServerError)
		}
	}
}

// failsThreeInTen returns a server that never has a streak of errors.
func failsThreeInTen() http.HandlerFunc {
	var requests atomic.Int64
	return func(w http.ResponseWriter, _ *http.Request) {
		if requests.Add(1)%10%3 == 1 {
			http.Error(w, "out of memory", http.StatusInternalServerError)
		}
	}
}

const rightKey, wrongKey = "Authorization: Bearer right", "Authorization: Bearer wrong"

func TestProblems_ServerFailsOrDenies_IsListedAndShown(t *testing.T) {
	t.Parallel()
	healthy := needsKey("right")
	for want, c := range map[string]struct {
		servers []http.HandlerFunc
		text    string
	}{
		"server_errors /http/llm":    {[]http.HandlerFunc{failsThreeInTen()}, "its servers have failed"},
		"server_errors /http/llm w1": {[]http.HandlerFunc{healthy, failsThreeInTen(), healthy}, "the server of w1 has failed"},
		"server_denies /http/llm w1": {[]http.HandlerFunc{healthy, needsKey("old"), healthy}, "the server of w1 has denied"},
	} {
		b := startBalancer(t, server.Options{})
		b.servePool(c.servers...)
		for n := range 90 {
			b.do("GET", fmt.Sprint("/http/llm/items/", n), "", rightKey)
		}
		testkit.Eventually(t, want+" is listed", func() bool { return b.problems() == want })
		b.do("GET", "/console/", "").want(t, 200, c.text)
	}
}

func TestProblems_BadCallersOfHealthyServers_AreNone(t *testing.T) {
	t.Parallel()
	healthy := needsKey("right")
	b := startBalancer(t, server.Options{})
	b.servePool(healthy, healthy, healthy)
	for range 20 { // in exact turns, the wrong key always meets the same server
		b.do("GET", "/http/llm/models", "", wrongKey).want(t, 401, "")
		b.do("GET", "/http/llm/models", "", rightKey).want(t, 200, "")
		b.do("GET", "/http/llm/models", "", rightKey).want(t, 200, "")
	}
	if got := b.problems(); got != "" {
		t.Errorf("a wrong key has caused %s", got)
	}
	for range 20 {
		b.do("GET", "/http/llm/crash", "", rightKey, "Reparto-Key: bad-chat").want(t, 500, "")
		b.do("GET", "/http/llm/models", "", rightKey, "Reparto-Key: a").want(t, 200, "")
		b.do("GET", "/http/llm/models", "", rightKey, "Reparto-Key: b").want(t, 200, "")
	}
	if got := b.problems(); got != "" {
		t.Errorf("the requests of one chat have caused %s", got)
	}
}
