package console

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// sourcesLike returns the content of the package's files that match a pattern, except tests.
func sourcesLike(t *testing.T, pattern string) map[string]string {
	names, err := filepath.Glob(pattern)
	if len(names) == 0 {
		t.Fatalf("no file matches %s: %v", pattern, err)
	}
	sources := map[string]string{}
	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.HasSuffix(name, "_test.go") {
			sources[name] = string(text)
		}
	}
	return sources
}

func TestMount_EachAddressForTheBrowser_GetsTheBase(t *testing.T) {
	address := regexp.MustCompile(`\b(?:href|src|action|formaction)=(\S+ ?)`)
	based := regexp.MustCompile(`^"(#|\{\{(base\}\}|at |asset )|/oauth2/)`)
	for name, text := range sourcesLike(t, "templates/*.html") {
		for _, found := range address.FindAllStringSubmatch(text, -1) {
			if !based.MatchString(found[1]) {
				t.Errorf(`%s has %s: write "{{at .Path}}" or "{{base}}tasks"`, name, found[0])
			}
		}
	}
	direct := regexp.MustCompile(`http\.Redirect|"Location"|\b(href|src|action)=\\?"`)
	for name, text := range sourcesLike(t, "*.go") {
		if found := direct.FindString(text); found != "" && name != "mount.go" {
			t.Errorf("%s has %s: call redirect, and write links in templates", name, found)
		}
	}
	for name, text := range sourcesLike(t, "assets/*") {
		if strings.Contains(text, root) {
			t.Errorf("%s names %s: take the address from the page", name, root)
		}
	}
}

func TestMount_AnyPrefix_BeginsRedirectsAndCookies(t *testing.T) {
	c := New(Options{})
	defer c.Close()
	for _, x := range []struct{ prefix, path, base string }{
		{"/admin/jobs/", "/admin/jobs/language", "/admin/jobs/"},
		{"admin/jobs", "/admin/jobs/language", "/admin/jobs/"},
		{"/stripped/", "/language", "/stripped/"},
		{"/console/jobs/", "/console/jobs/language", "/console/jobs/"},
		{"/my jobs/", "/my%20jobs/language", "/my%20jobs/"},
		{"", "/language", "/"},
	} {
		w := httptest.NewRecorder()
		NewMount(x.prefix).Serve(c, w, httptest.NewRequest(http.MethodPost, x.path+"?to=es&back=/console/tasks", nil))
		to, cookie := w.Header().Get("Location"), w.Header().Get("Set-Cookie")
		if to != x.base+"tasks" || !strings.Contains(cookie, "Path="+x.base+";") {
			t.Errorf("%q: leads to %q with the cookie %q; want both below %s", x.prefix, to, cookie, x.base)
		}
	}
}

func TestMount_AtTheTop_RedirectsToNoOtherHost(t *testing.T) {
	if got := NewMount("/").at("/console//example.com"); got != "/example.com" {
		t.Errorf("got %q", got)
	}
}
