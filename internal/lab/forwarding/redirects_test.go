package forwarding

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"reparto/internal/server"
)

// redirecting is a balancer with --auth and a client that follows redirects. Its server answers with the status and the
// Location that the query names.
type redirecting struct {
	*balancer
	otherSite string
	visits    atomic.Int32 // of the other site
}

func startRedirecting(t *testing.T) *redirecting {
	t.Helper()
	file, _ := writeAuth(t)
	b := &redirecting{balancer: startBalancer(t, server.Options{Auth: file})}
	b.workerToken, b.client.CheckRedirect = "gpu", nil
	b.otherSite = startServer(t, "127.0.0.1:0", func(w http.ResponseWriter, _ *http.Request) {
		b.visits.Add(1)
		fmt.Fprint(w, "the other site")
	}).URL
	b.serve(func(w http.ResponseWriter, r *http.Request) {
		if status, err := strconv.Atoi(r.URL.Query().Get("status")); err == nil {
			w.Header().Set("Location", r.URL.Query().Get("to"))
			w.WriteHeader(status)
		}
		say(w, "the ")
		say(w, "server")
	})
	return b
}

func (b *redirecting) ask(status int, to string, headers ...string) answer {
	return b.do("POST", fmt.Sprintf("/http/llm/report?status=%d&to=%s", status, url.QueryEscape(to)), "", headers...)
}

func TestRedirect_WouldTakeOurTokenToAnotherSite_Becomes403(t *testing.T) {
	b := startRedirecting(t)
	signed := b.otherSite + "/report.pdf?a=1&signature=" + strings.Repeat("f", 3000)
	for _, headers := range [][]string{
		{"Reparto-Authorization: Bearer shop", "Authorization: Bearer of-the-server"},
		{"X-Api-Key: shop", "Authorization: Bearer shop"},
	} {
		for _, status := range []int{300, 301, 302, 303, 304, 307, 308} {
			for _, to := range []string{signed, strings.TrimPrefix(signed, "http:")} {
				got := b.ask(status, to, headers...)

				name, _, _ := strings.Cut(headers[0], ":")
				got.want(t, 403, "the server has handled the request")
				got.want(t, 403, "token in "+name)
				var problem struct{ Location string }
				if err := json.Unmarshal([]byte(got.body), &problem); err != nil || problem.Location != to {
					t.Errorf("the answer to %d has the address %.80q, %v", status, problem.Location, err)
				}
			}
		}
	}
	if n := b.visits.Load(); n > 0 {
		t.Errorf("the other site has got %d requests", n)
	}
}

func TestRedirect_TakesNoTokenToAnotherSite_Passes(t *testing.T) {
	b := startRedirecting(t)
	const ours = "Reparto-Authorization: Bearer shop"

	b.ask(302, b.otherSite, "Authorization: Bearer shop", "X-Api-Key: of-the-server").want(t, 200, "the other site")
	b.ask(303, "/v1/done", ours).want(t, 200, "the server")
	b.ask(303, "http://"+b.http+"/http/llm/done", ours).want(t, 200, "the server")
	b.ask(201, b.otherSite, ours).want(t, 201, "the server")
	b.ask(300, "app://signed-in", ours).want(t, 300, "the server")
}

func TestRedirect_Withheld_CountsAsASuccessOfTheServer(t *testing.T) {
	b := startBalancer(t, server.Options{})
	b.serve(func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, "https://files.test/a", http.StatusFound)
	})

	b.do("GET", "/http/llm/a", "", "Reparto-Authorization: Bearer shop").want(t, 403, "https://files.test/a")
	b.do("GET", "/http/llm/a", "", "Reparto-Authorization: ", "Authorization: Bearer key").want(t, 302, "files.test")

	if f := b.function(); f.GetSucceeded() != 2 {
		t.Errorf("not both calls have succeeded: %v", f)
	}
}
