package forwarding

import (
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"testing"

	"reparto/internal/server"
)

// startCookies returns a balancer whose client has a jar. Its server sets the cookies in the header X-Set, and answers
// with those that it has got.
func startCookies(t *testing.T) *balancer {
	t.Helper()
	b := startBalancer(t, server.Options{})
	b.sessions = []string{"cookie:sid"}
	b.serve(func(w http.ResponseWriter, r *http.Request) {
		w.Header()["Set-Cookie"] = r.Header["X-Set"]
		fmt.Fprintf(w, "<%s>", r.Header.Get("Cookie"))
	})
	b.client.Jar, _ = cookiejar.New(nil)
	return b
}

func (b *balancer) setCookies(lines ...string) {
	b.t.Helper()
	var headers []string
	for _, line := range lines {
		headers = append(headers, "X-Set: "+line)
	}
	b.do("POST", "/http/llm/login/now", "", headers...).want(b.t, 200, "")
}

func (b *balancer) wantCookies(path, want string) {
	b.t.Helper()
	b.do("GET", "/http/llm"+path, "").want(b.t, 200, "<"+want+">")
}

func TestCookies_OneNameAndTwoPaths_StayApart(t *testing.T) {
	b := startCookies(t)

	b.setCookies("sid=acme; Path=/v1/acme", "sid=beta; path = /v1/beta/", "sid=new; Path=/; Path=/http/llm/v1/new")

	b.wantCookies("/acme", "sid=acme")
	b.wantCookies("/acme/orders", "sid=acme")
	b.wantCookies("/beta/orders", "sid=beta")
	b.wantCookies("/new", "sid=new")
	b.wantCookies("/acme2", "")
	b.setCookies("sid=; Path=/v1/acme; Max-Age=0")
	b.wantCookies("/acme", "")
	b.wantCookies("/beta/orders", "sid=beta")
}

func TestCookies_PathNotStrictlyBelowTheURL_HoldForAllPaths(t *testing.T) {
	b := startCookies(t)
	paths := []string{"", "; Path=/", "; Path=/v1", "; Path=/v1/", "; Path=/v10/a", "; Path=/a", "; Path=a"}
	for i, path := range paths {
		cookie := fmt.Sprint("sid=", i)

		b.setCookies(cookie + path)

		b.wantCookies("/", cookie)
		b.wantCookies("/other/page", cookie)
	}
}

func TestCookies_NarrowOneIsDeleted_ItsWideFormExpiresToo(t *testing.T) {
	b := startCookies(t)
	for _, deletion := range []string{
		"Max-Age=0", "max-age=-1", "Expires=Thu, 01 Jan 1970 00:00:00 GMT", "expires=Thu, 01-Jan-1970 00:00:01 GMT",
		"Expires=Thursday, 01-Jan-70 00:00:01 GMT; Max-Age=0",
	} {
		old := &http.Cookie{Name: "reparto~llm~sid", Value: "old", Path: "/http/llm"} // as 0.13.0 has set it
		b.client.Jar.SetCookies(&url.URL{Scheme: "http", Host: b.http}, []*http.Cookie{old})
		b.setCookies("sid=new; Path=/v1/acme; Max-Age=60; Expires=Thu, 01 Jan 1970 00:00:00 GMT")
		b.wantCookies("/acme", "sid=new; sid=old")

		b.setCookies("sid=deleted; Path=/v1/acme; " + deletion)

		b.wantCookies("/acme", "")
	}
}

func TestCookies_AnswerMovesOneToTheRoot_KeepsTheWideForm(t *testing.T) {
	b := startCookies(t)
	const deletion = "sid=; Path=/v1/acme; Max-Age=0"
	for _, lines := range [][]string{{"sid=root; Path=/", deletion}, {deletion, "sid=root; Path=/"}} {
		b.setCookies("sid=acme; Path=/v1/acme")

		b.setCookies(lines...)

		b.wantCookies("/acme", "sid=root")
	}
}
