package browser

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/chromedp/chromedp"
)

// pageServer is a worker's server whose answers try to act on the balancer's origin. It records the paths of requests.
type pageServer struct {
	paths sync.Map
}

const ownPage = `<!doctype html><meta http-equiv="refresh" content="0;url=refreshed"><p>as written</p><img src="image">
<script>document.querySelector("p").innerText = "changed by a script"</script>`

func (s *pageServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.paths.Store(r.URL.Path, true)
	w.Header().Set("Set-Cookie", "planted=1; Path=/")
	w.Header().Set("Content-Security-Policy", "default-src * 'unsafe-inline'")
	w.Header().Set("Link", "</preloaded>; rel=preload; as=fetch, </prefetched>; rel=prefetch, </page>; rel=next")
	w.Header().Set("Refresh", "0;url=/http/llm/refreshed")
	w.Header().Set("Clear-Site-Data", `"storage"`)
	w.Header().Set("Mcp-Session-Id", "7")
	switch r.URL.Path {
	case "/page":
		w.Header().Set("Content-Type", "text/html")
		_, _ = io.WriteString(w, ownPage)
	case "/picture":
		w.Header().Set("Content-Type", "image/svg+xml")
		_, _ = io.WriteString(w, `<svg xmlns="http://www.w3.org/2000/svg"><script>window.ran = true</script></svg>`)
	case "/script":
		w.Header()["Content-Type"] = r.URL.Query()["type"]
		_, _ = io.WriteString(w, "window.ran = true")
	case "/redirect":
		w.Header().Set("Location", r.URL.Query().Get("to"))
		w.WriteHeader(http.StatusFound)
	default:
		_, _ = io.WriteString(w, r.Method+" has arrived")
	}
}

func (s *pageServer) wantNoRequest(t *testing.T, paths ...string) {
	t.Helper()
	for _, path := range paths {
		if _, seen := s.paths.Load(path); seen {
			t.Errorf("the server has got a request for %s", path)
		}
	}
}

func startPageServer(b *balancer) *pageServer {
	s := new(pageServer)
	running := httptest.NewServer(s)
	b.t.Cleanup(running.Close)
	log := b.start("worker", "--balancer", b.grpc, "--forward", "llm="+running.URL)
	b.eventually("the server's worker is registered", func() bool { return strings.Contains(log(), "registered") })
	return s
}

// await runs the body of an async function in the page, and returns its result as text.
func (w *tab) await(body string) string {
	w.t.Helper()
	must(w, chromedp.Evaluate[bool](`window.outcome = ""; (async () => {`+body+`})().catch(e => e).then(v => outcome = "=" + v); true`))
	var outcome string
	(&balancer{t: w.t}).eventually("the script has ended", func() bool {
		outcome = must(w, chromedp.Evaluate[string](`outcome`))
		return outcome != ""
	})
	return outcome[1:]
}

func TestForward_AnswersOfAServer_HaveNoRightsOfTheConsole(t *testing.T) {
	b := startBalancer(t, "")
	s, w := startPageServer(b), openBrowser(t, b)
	for _, path := range []string{"picture", "page"} {
		must(w, chromedp.Navigate(w.root+"/http/llm/"+path))
		if got := must(w, chromedp.Evaluate[string](`window.origin + " " + window.ran`)); got != "null undefined" {
			t.Errorf("the origin of the %s, and what its script has set: %s", path, got)
		}
	}
	w.wants("as written")

	// A page of the console's origin without a policy, so that only the answer's headers can stop a script.
	must(w, chromedp.Navigate(w.root+"/healthz"))
	for _, kinds := range []string{"type=text/javascript", "type=text/plain&type=text/javascript", "type=text/plain", ""} {
		got := w.await(`
			const script = Object.assign(document.createElement("script"), {src: "/http/llm/script?` + kinds + `"});
			await new Promise(done => { script.onload = script.onerror = done; document.head.append(script) });
			return window.ran`)
		if got != "undefined" {
			t.Errorf("a page has run a script with %q: %s", kinds, got)
		}
	}
	got := w.await(`
		localStorage.kept = "kept";
		const {headers} = await fetch("/http/llm/headers");
		return [headers.get("Mcp-Session-Id").split("~")[1], headers.get("Link"), document.cookie, localStorage.kept].join("|")`)
	if want := "7|</http/llm/page>; rel=next||kept"; got != want {
		t.Errorf("the headers, the cookies and the storage are %s; want %s", got, want)
	}
	host := strings.TrimPrefix(w.root, "http://")
	for _, to := range []string{"/console/", "../../console/", w.root + "/console/", `/\` + host + "/console/", "///" + host + "/console/",
		"/%2e%2e/%2e%2e/console/", "http:/console/", strings.Replace(w.root, "127.0.0.1", "0x7f.1", 1) + "/console/"} {
		got := w.await(`return new URL((await fetch("/http/llm/redirect?to=` + url.QueryEscape(to) + `")).url).pathname`)
		if !strings.HasPrefix(got, "/http/llm/") {
			t.Errorf("a redirect to %s ends at %s", to, got)
		}
	}
	if got := w.await(`return (await fetch("/http/llm/redirect?to=/redirected")).text()`); got != "GET has arrived" {
		t.Errorf("a redirect below the URL gives %s", got)
	}
	s.wantNoRequest(t, "/refreshed", "/image", "/preloaded", "/prefetched")
}

func TestForward_PagesOfOtherSites_GetThroughOnlyIfAllowed(t *testing.T) {
	blank := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "<!doctype html>") })
	allowed, other := httptest.NewServer(blank), httptest.NewServer(blank)
	t.Cleanup(allowed.Close)
	t.Cleanup(other.Close)
	b := startBalancer(t, "", "--http-origin", allowed.URL)
	s, w := startPageServer(b), openBrowser(t, b)
	fetch := func(path, options string) string {
		return w.await(fmt.Sprintf(`return (await fetch("%s/http/llm/%s", %s)).text()`, w.root, path, options))
	}
	must(w, chromedp.Navigate(allowed.URL))
	for _, method := range []string{"GET", "PUT", "PATCH", "DELETE"} {
		if got := fetch("allowed", `{method: "`+method+`", headers: {Authorization: "Bearer a"}}`); got != method+" has arrived" {
			t.Errorf("%s: %s", method, got)
		}
	}
	must(w, chromedp.Navigate(other.URL))
	for _, options := range []string{`{}`, `{mode: "no-cors"}`, `{method: "POST", mode: "no-cors"}`, `{method: "DELETE"}`} {
		fetch("other", options)
	}
	s.wantNoRequest(t, "/other")
}
