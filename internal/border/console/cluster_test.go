package console

import (
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"reparto/internal/api"
	"reparto/internal/border/httpport"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// expectText checks that a page of a balancer with these options shows some texts.
func expectText(t *testing.T, o api.Options, path string, texts ...string) {
	t.Helper()
	d, err := dispatch.Open(dispatch.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	log := slog.New(slog.DiscardHandler)
	front := httpport.NewFront(api.New(d, o), log)
	c := New(Options{Log: log, Connect: func(r *http.Request, _ string) grpc.ClientConnInterface {
		return front.As(httpport.Caller{Remote: r.RemoteAddr})
	}})
	defer c.Close()
	w := httptest.NewRecorder()
	c.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil))
	got := regexp.MustCompile(`(<[^>]*>\s*)+`).ReplaceAllString(w.Body.String(), "|")
	for _, want := range texts {
		if !strings.Contains(got, want) {
			t.Errorf("%s lacks %q: %s", path, want, got)
		}
	}
}

func TestCluster_OneBalancer_WorksAlone(t *testing.T) {
	expectText(t, api.Options{}, "/console/cluster", words["Alone"].en)
}

func TestCluster_SeveralBalancers_ShowsJournalsAndExchange(t *testing.T) {
	o := api.Options{LinkError: func() error { return errors.New("refused") }, Nodes: func() []dispatch.NodeInfo {
		return []dispatch.NodeInfo{
			{Name: "a", Address: "a:9090", Build: "v1", Self: true, Connected: true, LastBeat: time.Second, Tasks: 1200, Journals: []task.Journal{{ID: 1, Epoch: 2}}},
			{Tasks: 7, Journals: []task.Journal{{ID: 3, Epoch: 4}}},
			{Name: "b", LastBeat: -1, Link: &dispatch.LinkInfo{
				Connected: true, HandedOver: 9, Returned: 8, Taken: 7, Refused: 6, RoundTrip: 400 * time.Microsecond, Free: map[string]int{"sum": 5, "echo": 4},
			}},
			{Name: "c\u202e", Link: &dispatch.LinkInfo{}},
			{Name: "d", Link: &dispatch.LinkInfo{Connected: true, Draining: true}},
		}
	}}
	const failure = "No tasks are exchanged with other balancers: refused"
	expectText(t, o, "/console/cluster", failure,
		"|a (this one)|a:9090|v1|Connected|1 s ago|1 (epoch 2)|1,200|",
		"|None: awaiting adoption|Not connected|–|3 (epoch 4)|7|Exchange of tasks|",
		"|b|Connected|9|8|7|6|0.4 ms|echo: 4, sum: 5|", `|c\u202e|Not connected|`, "|d|Stopping|")
	expectText(t, o, "/console/", failure)
}
