package console

import (
	"net/http"
	"net/http/httptest"
	"testing"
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
		if r.AddCookie(set); set.Secure != c.secure || (set.Name == secureCookie) != c.secure || sessionID(r) != "id" {
			t.Errorf("%s from %q: %v, read as %q", c.url, c.origin, set, sessionID(r))
		}
	}
	r := httptest.NewRequest("GET", "https://tasks.example.com/console/", nil)
	if r.AddCookie(&http.Cookie{Name: localCookie, Value: "of a neighbouring host"}); sessionID(r) != "" {
		t.Error("the local cookie counts at a secure origin")
	}
}
