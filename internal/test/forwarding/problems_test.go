package forwarding

import (
	"net/http"
	"strings"
	"testing"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/server"
	"reparto/internal/test/testkit"
)

// problems returns the kind and the function of each listed problem.
func (b *balancer) problems() string {
	b.t.Helper()
	resp, err := pb.NewAdminServiceClient(b.conn).ListProblems(b.t.Context(), &pb.ListProblemsRequest{})
	if err != nil {
		b.t.Fatal(err)
	}
	var all []string
	for _, p := range resp.GetProblems() {
		all = append(all, p.GetKind()+" "+p.GetFunction())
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
