package console

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"reparto/internal/store/memory"
)

func TestCookie_EachOrigin_IsSecureUnlessLocalAndPlain(t *testing.T) {
	for _, c := range []struct {
		url, origin string
		secure      bool
	}{
		{"http://localhost:8080", "http://localhost:8080", false},
		{"http://[::1]:8080", "", false},
		{"https://localhost:8080", "", true},
		{"http://localhost:8080", "https://tasks.example.com", true}, // through a proxy
		{"http://localhost.example.com", "", true},
		{"http://10.0.0.1", "", true},
	} {
		w, r := httptest.NewRecorder(), httptest.NewRequest("POST", c.url+"/console/signin", nil)
		r.Header.Set("Origin", c.origin)
		setCookie(w, r, "id", 60)
		set := w.Result().Cookies()[0]
		if r.AddCookie(set); set.Secure != c.secure || strings.HasPrefix(set.Name, secureCookie) != c.secure || sessionID(r) != "id" {
			t.Errorf("%s from %q: %v, read as %q", c.url, c.origin, set, sessionID(r))
		}
	}
	r := httptest.NewRequest("GET", "https://tasks.example.com/console/", nil)
	if r.AddCookie(&http.Cookie{Name: localCookie, Value: "of a neighbouring host"}); sessionID(r) != "" {
		t.Error("the local cookie counts at a secure origin")
	}
}

func TestSignIn_TwoConsolesOnOneHost_KeepTheirSessions(t *testing.T) {
	rights := map[string]string{"ops": "administer: true"}
	first, second := open(t, memory.New(), rights), open(t, memory.New(), rights)
	second.browser.Jar = first.browser.Jar
	first.post("signin", "token", first.tokens["ops"])
	second.post("signin", "token", second.tokens["ops"])
	for _, s := range []*site{first, second} {
		_, _, page := s.get("tasks")
		shows(t, page, "Signed in as ops")
	}
	second.post("signout")
	_, _, page := first.get("tasks")
	shows(t, page, "Signed in as ops")
}

func TestCookieName_BehindAProxy_HasThePortOfTheBrowser(t *testing.T) {
	for forwarded, want := range map[string]string{
		"": "c-8080", "tasks.example.com": "c", "[::1]:8443": "c-8443", "a:1, b:2": "c-1", "a:1;x": "c",
	} {
		r := httptest.NewRequest("GET", "http://10.0.0.11:8080/console/", nil)
		if r.Header.Set("X-Forwarded-Host", forwarded); cookieName(r, "c") != want {
			t.Errorf("for %q, the name is %q, want %q", forwarded, cookieName(r, "c"), want)
		}
	}
}
