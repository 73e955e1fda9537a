package forward

import (
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// cookieOf returns what a caller gets for a server's Set-Cookie.
func cookieOf(t *testing.T, line string) string {
	t.Helper()
	piece, err := Head{Status: 200, Header: http.Header{"Set-Cookie": {line}}}.Encode(public, nil)
	if err != nil {
		t.Fatal(err)
	}
	head, err := DecodeHead(piece, public)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(head.Header["Set-Cookie"], "\n")
}

func TestDecodeHead_Cookie_IsMarkedAndScoped(t *testing.T) {
	const date = "Expires=Wed, 21 Oct 2099 07:28:00 GMT"
	for sent, want := range map[string]string{
		"sid=1":                        "reparto~llm~sid=1; Path=/http/llm",
		" sid = a=b ;path=/;DOMAIN=.a": "reparto~llm~sid=a=b; Path=/http/llm",
		`cart={"a":"é","b":"c=d"}`:     `reparto~llm~cart={"a":"é","b":"c=d"}; Path=/http/llm`,
		"sid=; Max-Age=0; " + date:     "reparto~llm~sid=; Path=/http/llm; Max-Age=0; " + date,
		"__Host-a=1; Secure; Path=/":   "__Secure-reparto~llm~__Host-a=1; Path=/http/llm; Secure",
		"__secure-a=1; Secure":         "__Secure-reparto~llm~__secure-a=1; Path=/http/llm; Secure",

		"a=1;HttpOnly;SameSite=Lax;Partitioned;Priority=High": "reparto~llm~a=1; Path=/http/llm; HttpOnly; SameSite=Lax; Partitioned",

		"nameless": "", "=reparto_session=1": "", "a b=1": "", "a=1, b=2": "", "a=1; Expires=x,b=2": "",
	} {
		if got := cookieOf(t, sent); got != want {
			t.Errorf("%q becomes %q; want %q", sent, got, want)
		}
	}
}

var hostileCookies = []string{
	"reparto_session=1; Path=/", "a=1; Domain=test", "a=1;\tpath = /console", "=a=b", "a=1,b=2; Path=/", "__Host-a=1; Secure",
	"~other~a=1", "a=1; Secure=x,Path=/", `a="; Path=/"`, "a=1\r\nSet-Cookie: b=2",
}

var cookieInside = regexp.MustCompile(`,\s*\w+\s*=`)

// wantScoped reads a cookie as browsers do.
func wantScoped(t *testing.T, line string) {
	t.Helper()
	parts := strings.Split(line, ";")
	var scopes []string
	for _, attribute := range parts[1:] {
		key, _, _ := strings.Cut(attribute, "=")
		if key = strings.ToLower(strings.TrimSpace(key)); key == "path" || key == "domain" {
			scopes = append(scopes, attribute)
		}
	}
	isMarked := strings.HasPrefix(strings.TrimPrefix(line, "__Secure-"), "reparto~llm~") && strings.Contains(parts[0], "=")
	isOne := !cookieInside.MatchString(line) && !strings.ContainsAny(line, "\r\n")
	isBelow := len(scopes) == 1 && strings.HasPrefix(scopes[0]+"/", " Path=/http/llm/")
	if !isMarked || !isOne || !isBelow {
		t.Errorf("the response sets the cookie %q", line)
	}
}

func TestHeadersFor_Cookies_OnlyTheServersOwnPass(t *testing.T) {
	all := http.Header{"Cookie": {
		`reparto_session=1; reparto~llm~a="x y"; reparto~llm2~b=2; reparto~LLM~c=3; a=4; reparto~llm~d`,
		"__Secure-reparto~llm~__Host-e=5;reparto~llm~__Host-f=6; __Secure-reparto~llm~g=7; reparto~llm~~h=8=9",
	}}
	got, tag := HeadersFor("/http/llm", all, nil)
	if want := (http.Header{"Cookie": {`a="x y"`, "__Host-e=5", "~h=8=9"}}); !reflect.DeepEqual(got, want) || tag != "" {
		t.Errorf("got %q, %q; want %q", got, tag, want)
	}
}

// FuzzCookie: a cookie that passes returns to its own server as it was set, and to no other.
func FuzzCookie(f *testing.F) {
	for _, cookie := range append(hostileCookies, `sid="1"`, `sid=""`, "sid=", `sid="`, "sid=reparto-0123456789ab~1") {
		f.Add(cookie)
	}
	f.Fuzz(func(t *testing.T, line string) {
		name, value, _ := cutCookie(line)
		h := http.Header{"Set-Cookie": {line}}
		Sessions{Cookies: []string{name}}.Label(h, TagOf("a"))
		scoped, passes := scopeCookie("/http/llm", h.Get("Set-Cookie"))
		if !passes {
			return
		}
		kept, _, _ := strings.Cut(scoped, ";")
		returned := http.Header{"Cookie": {kept}}
		if got, _ := HeadersFor("/http/llm", returned, nil); !slices.Equal(got["Cookie"], []string{name + "=" + value}) {
			t.Errorf("%q returns as %q", line, got)
		}
		for _, other := range []string{"/http/ll", "/http/llm2"} {
			if got, _ := HeadersFor(other, returned, nil); len(got) > 0 {
				t.Errorf("%q reaches %s as %q", line, other, got)
			}
		}
	})
}

func TestDecodeHead_PathFromAWorker_OnlyNarrowsTheCookie(t *testing.T) {
	for rest, want := range map[string]string{
		"/a":                            "reparto~llm~a=1; Path=/http/llm/a",
		"2/a":                           "reparto~llm~a=1; Path=/http/llm",
		"/" + strings.Repeat("a", 1024): "reparto~llm~a=1; Path=/http/llm",
		"/a,b=2":                        "",
	} {
		if got := cookieOf(t, "a=1; Reparto-Path="+rest); got != want {
			t.Errorf("%.20q gives %q, want %q", rest, got, want)
		}
	}
}

func TestDeletesCookie_FormsOfExpires(t *testing.T) {
	now := time.Date(2027, 1, 10, 12, 0, 0, 0, time.UTC)
	for expires, want := range map[string]bool{
		"Sun, 10 Jan 2027 12:00:00 GMT": true, "Sun, 10 Jan 2027 12:00:01 GMT": false,
		"Thu, 01-Jan-70 00:00:01 GMT": true, "Thursday, 01-Jan-70 00:00:01 GMT": true,
		"Thu Jan  1 00:00:00 1970": true, "soon": false,
	} {
		if got := deletesCookie("Secure; Expires="+expires, now); got != want {
			t.Errorf("%s: %v, want %v", expires, got, want)
		}
	}
}
