package browser

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"testing"

	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/security"
	"github.com/chromedp/chromedp"
)

// secureSite is a balancer with one principal, behind a proxy that ends TLS.
type secureSite struct {
	*balancer
	tab *tab

	mu       sync.Mutex
	requests []string // the path and the Sec-Fetch-Dest of each
}

// signInByHTTPS starts a secureSite, and signs in.
func signInByHTTPS(t *testing.T) *secureSite {
	t.Helper()
	out, err := new(balancer).tokens().CombinedOutput()
	made := regexp.MustCompile(`(?s)(rpt_\S+).*(sha256:[0-9a-f]{64})`).FindStringSubmatch(string(out))
	if err != nil || made == nil {
		t.Fatalf("%v: %s", err, out)
	}
	file := filepath.Join(t.TempDir(), "auth.yaml")
	const principals = "principals:\n  - {name: ops, tokens: [%q], submit: ['*'], work: ['*'], administer: true}\n"
	if err := os.WriteFile(file, fmt.Appendf(nil, principals, made[2]), 0o600); err != nil {
		t.Fatal(err)
	}
	s := &secureSite{balancer: startBalancer(t, made[1], "--auth", file)}
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s.http})
	proxy := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.mu.Lock()
		s.requests = append(s.requests, r.URL.Path+" "+r.Header.Get("Sec-Fetch-Dest"))
		s.mu.Unlock()
		r.Header.Set("X-Forwarded-Proto", "https")
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)

	s.tab = openBrowser(t, s.balancer)
	s.tab.root = proxy.URL
	trust := security.SetIgnoreCertificateErrorsParams{Ignore: true}
	if _, err := chromedp.Call(s.tab.ctx, security.SetIgnoreCertificateErrors, trust); err != nil {
		t.Fatal(err)
	}
	s.tab.open("workers")
	s.tab.wants("Paste the token")
	must(s.tab, chromedp.SendKeys(chromedp.CSS("#token"), s.token+"\r"))
	s.tab.wants("worker-1", "Signed in as ops")
	return s
}

// sessionCookie matches the name of a session's cookie, which ends with the console's port.
var sessionCookie = regexp.MustCompile(`^((?:__Host-)?reparto)-\d+$`)

// sessionCookies returns the browser's cookies of sessions.
func (s *secureSite) sessionCookies() []*network.Cookie {
	s.t.Helper()
	got, err := chromedp.Call(s.tab.ctx, network.GetCookies, network.GetCookiesParams{})
	if err != nil {
		s.t.Fatal(err)
	}
	return slices.DeleteFunc(got.Cookies, func(c *network.Cookie) bool {
		return !sessionCookie.MatchString(c.Name)
	})
}

// received counts the requests for a path with a Sec-Fetch-Dest.
func (s *secureSite) received(path, destination string) (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.requests {
		if r == path+" "+destination {
			n++
		}
	}
	return n
}

func TestSession_HTTPS_CookieIsSecureAndEndsWithTheSignOut(t *testing.T) {
	s := signInByHTTPS(t)
	cookies := s.sessionCookies()
	if len(cookies) != 1 {
		t.Fatalf("the browser has %d cookies of sessions", len(cookies))
	}
	c := cookies[0]
	name := sessionCookie.FindStringSubmatch(c.Name)[1]
	got := fmt.Sprintf("%s secure=%t httpOnly=%t %s", name, c.Secure, c.HTTPOnly, c.SameSite)
	if want := "__Host-reparto secure=true httpOnly=true Strict"; got != want {
		t.Errorf("the cookie is %s, want %s", got, want)
	}
	s.tab.press("Sign out")
	s.tab.wants("Paste the token")
	if left := s.sessionCookies(); len(left) > 0 {
		t.Errorf("after the sign-out, the browser still has %s", left[0].Name)
	}
}

// The console tells polls from clicks by this header. Its own tests check the rest, since that takes an hour.
func TestSession_PageUpdatesItself_BrowserMarksItsRequests(t *testing.T) {
	s := signInByHTTPS(t)
	s.client("enqueue", "--id", "later", "--delay", "1h", "sum", "1")
	s.tab.open("tasks/later")
	s.tab.wants("scheduled")
	s.client("cancel", "later")
	s.tab.wants("cancelled")
	const page = "/console/tasks/later"
	if clicks, updates := s.received(page, "document"), s.received(page, "empty"); clicks != 1 || updates < 2 {
		t.Errorf("%d requests count as activity, and %d do not; want 1, and the stream and a fetch", clicks, updates)
	}
}
