package browser

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
)

// startCookieServer starts a server that sets the cookies in its query, and answers with those that it has got.
func startCookieServer(b *balancer, name string) {
	running := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header()["Set-Cookie"] = r.URL.Query()["set"]
		_, _ = io.WriteString(w, r.Header.Get("Cookie"))
	}))
	b.t.Cleanup(running.Close)
	log := b.start("worker", "--balancer", b.grpc, "--forward", name+"="+running.URL)
	b.eventually("the server's worker is registered", func() bool { return strings.Contains(log(), "registered") })
}

// cookiesAt makes a request that sets cookies, and returns those that the server has got with it.
func (w *tab) cookiesAt(path string, set ...string) string {
	w.t.Helper()
	query := ""
	for _, cookie := range set {
		query += fmt.Sprintf(`+ "&set=" + encodeURIComponent(%q)`, cookie)
	}
	return w.await(`return (await fetch("` + w.root + path + `?" ` + query + `, {credentials: "include"})).text()`)
}

func TestForward_Cookies_ReturnOnlyToTheirServer(t *testing.T) {
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "<!doctype html>")
	}))
	t.Cleanup(app.Close)
	appURL := strings.Replace(app.URL, "127.0.0.1", "localhost", 1) // the balancer's host
	b := startBalancer(t, "", "--http-origin", appURL)
	startCookieServer(b, "shop")
	startCookieServer(b, "shop2")
	w := openBrowser(t, b)
	must(w, chromedp.Navigate(appURL)) // cookies ignore ports, so this application shares them with the balancer
	w.await(`document.cookie = "sid=of-the-app; Path=/"`)

	w.cookiesAt("/http/shop/deep/path", "sid=1; Path=/; Domain=localhost", `cart={"a":"é"}`, "__Host-id=2; Secure; Path=/")
	w.cookiesAt("/http/shop2/", "reparto~shop~sid=3; Path=/http/shop", "a=4, sid=5; Path=/", "=sid=6; Path=/")
	for path, want := range map[string]string{
		"/http/shop": `sid=1; cart={"a":"é"}; __Host-id=2`, "/http/shop2/a": "reparto~shop~sid=3",
	} {
		if got := w.cookiesAt(path); got != want {
			t.Errorf("%s gets the cookies %q; want %q", path, got, want)
		}
	}
	if got := w.await(`return document.cookie`); got != "sid=of-the-app" {
		t.Errorf("the application has the cookies %q", got)
	}
	w.cookiesAt("/http/shop/", "sid=; Max-Age=0", "cart=; Expires=Thu, 01 Jan 1970 00:00:00 GMT")
	if got := w.cookiesAt("/http/shop/"); got != "__Host-id=2" {
		t.Errorf("after their deletion, the server gets the cookies %q", got)
	}
}
