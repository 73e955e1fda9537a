package browser

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"
)

func TestConsole_ProxyAnswers502_SaysSoAndReconnects(t *testing.T) {
	b := startBalancer(t, "")
	var down, streams, refused atomic.Bool
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: b.http})
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		isStream := r.Header.Get("Accept") == "text/event-stream"
		if isStream && down.Load() {
			refused.Store(true)
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		streams.CompareAndSwap(false, isStream)
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)
	w := openBrowser(t, b)
	w.root = proxy.URL
	w.open("functions")
	b.eventually("the page has a stream", streams.Load)
	if strings.Contains(w.text(), "Reconnecting") {
		t.Error("the page reports a fault before there is one")
	}
	down.Store(true)
	proxy.CloseClientConnections()
	b.eventually("the proxy has refused the stream", refused.Load)
	w.wants("Reconnecting")
	down.Store(false)
	b.client("enqueue", "newcomer", "x")
	w.wants("newcomer")
}

func TestEventSource_RefusedForNow_GetsTheOutcomeLater(t *testing.T) {
	b := startBalancer(t, "", "--address-streams", "2") // the worker has one
	b.client("enqueue", "--id", "a", "nobody", "x")
	w := openBrowser(t, b)
	w.open("tasks")
	must(w, chromedp.Evaluate[chromedp.Void](`for (const route of ["events", "output"]) {
		const source = new EventSource("/v1/tasks/a/" + route);
		source.addEventListener("end", e => document.body.append(JSON.parse(e.data).code));
		source.addEventListener("task", e => document.body.append(route + " " + JSON.parse(e.data).done));
	}`))
	w.wants("resource_exhausted")
	b.client("cancel", "a")
	w.wants("events true", "output true")
}
