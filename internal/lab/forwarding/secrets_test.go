package forwarding

import (
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"reparto/internal/api/auth"
	"reparto/internal/server"
	"reparto/internal/test/testkit"
)

func TestSecrets_TokenInAnotherHeaderOrTheQuery_NeverReachesTheServer(t *testing.T) {
	file, alice := writeAuth(t)
	made, _ := auth.NewToken()
	b := startBalancer(t, server.Options{Auth: file})
	b.workerToken = "gpu"
	b.serve(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.Header["X-Api-Key"], r.Header["X-Other"], "<", r.URL.RawQuery, ">")
	})
	for _, c := range []struct{ token, value, parameter string }{
		{"shop", "shop", "shop"},
		{"shop", "Token shop", "%73hop"},
		{alice, `key="` + alice + `"`, alice},
		{"shop", "a:" + made, made},
	} {
		b.do("GET", "/http/llm/?a=%7e+&&key="+c.parameter+"&b=workshop", "", "Authorization: Bearer "+c.token,
			"X-Api-Key: "+c.value, "X-Other: workshop").want(t, 200, "[] [workshop]<a=%7e+&&b=workshop>")
	}
	const report = "report=rpt_monthly_revenue_by_region_and_product_line_2026_q4_final"
	b.do("GET", "/http/llm/?shop&"+made+"=1&"+report, "", "Authorization: Bearer shop").want(t, 200, "<"+report+">")
}

func TestSecrets_KeyOfTheServerWithoutAuth_Passes(t *testing.T) {
	b := startBalancer(t, server.Options{})
	b.serve(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.Header["X-Api-Key"], r.URL.RawQuery) })
	const key = "sk-0123456789abcdefghij"
	b.do("GET", "/http/llm/?key="+key, "", "Authorization: Bearer "+key, "X-Api-Key: "+key).want(t, 200, "["+key+"]key="+key)
}

func TestSecrets_HeadersAndQuery_AreInNoLog(t *testing.T) {
	var log testkit.Output
	b := startBalancer(t, server.Options{Log: log.Logger(slog.LevelDebug)})
	_, workerLog := b.serve(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	b.do("GET", "/http/llm/chats?key=secret", "", "X-Api-Key: secret").want(t, 502, "has not answered")
	b.do("GET", "/http/none/chats?key=secret", "", "X-Api-Key: secret").want(t, 503, "NO_WORKER")
	if logs := log.String() + workerLog.String(); strings.Contains(logs, "secret") || !strings.Contains(logs, "has not answered") {
		t.Error(logs)
	}
}

func TestSecrets_Authorization_ReachesTheServerUnlessItHasOurToken(t *testing.T) {
	file, alice := writeAuth(t)
	made, _ := auth.NewToken()
	open, closed := startBalancer(t, server.Options{}), startBalancer(t, server.Options{Auth: file})
	closed.workerToken = "gpu"
	for _, b := range []*balancer{open, closed} {
		b.serve(func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprint(w, r.Header["Authorization"], r.Header["Reparto-Authorization"], r.Header["Reparto-Principal"])
		})
	}
	const theirs, ours = "Authorization: Bearer of-the-server", "Reparto-Authorization: Bearer "

	open.do("GET", "/http/llm/", "", theirs).want(t, 200, "[Bearer of-the-server] [] []")
	open.do("GET", "/http/llm/", "", "Authorization: Basic YTpi", ours+"shop").want(t, 200, "[Basic YTpi] [] []")
	open.do("GET", "/http/llm/", "", "Authorization: Bearer "+made).want(t, 200, "[] [] []")
	closed.do("GET", "/http/llm/", "", theirs).want(t, 401, "")
	closed.do("GET", "/http/llm/", "", theirs, ours+"shop").want(t, 200, "[Bearer of-the-server] [] [shop]")
	closed.do("GET", "/http/llm/", "", "Authorization: Bearer "+alice, ours+alice).want(t, 200, "[] [] [app/alice]")
	closed.do("GET", "/http/llm/", "", "Authorization: Bearer shop", ours+"wrong").want(t, 401, "")
	closed.do("GET", "/v1/tasks", "", theirs, ours+"shop").want(t, 200, "")
}
