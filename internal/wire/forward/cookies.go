package forward

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"
)

// All servers share the balancer's origin with the console, and often its host with other applications. So the
// balancer marks the name of each cookie as that of one server, and gives a server only the cookies with its mark.

// securePrefix makes a browser accept a cookie only by HTTPS.
const securePrefix = "__Secure-"

// keptAttributes are the attributes of a cookie that can't widen its scope, in lower case.
var keptAttributes = []string{"expires", "max-age", "secure", "httponly", "samesite", "partitioned"}

// markedName returns the name under which callers keep a server's cookie. No name of a server has a tilde.
func markedName(function, name string) string {
	marked := "reparto~" + strings.TrimPrefix(function, Prefix) + "~" + name
	if hasAnyPrefix(strings.ToLower(name), "__secure-", "__host-") { // __Host- itself would need the path /
		return securePrefix + marked
	}
	return marked
}

// cutCookie splits a value of Set-Cookie, or one cookie of a request. Unlike http.ParseSetCookie, it keeps each byte of
// the value: browsers accept JSON and UTF-8 there.
func cutCookie(line string) (name, value, attributes string) {
	pair, attributes, _ := strings.Cut(line, ";")
	name, value, hasValue := strings.Cut(pair, "=")
	if !hasValue {
		return "", "", ""
	}
	return strings.Trim(name, " \t"), strings.Trim(value, " \t"), attributes
}

// scopeCookie returns a server's value of Set-Cookie as a caller may get it, or false if the cookie may not pass.
func scopeCookie(function, line string) (string, bool) {
	name, value, attributes := cutCookie(line)
	parts := []string{markedName(function, name) + "=" + value, "Path=" + cookiePath(function, attributes)}
	for attribute := range strings.SplitSeq(attributes, ";") {
		key, _, _ := strings.Cut(attribute, "=")
		if slices.Contains(keptAttributes, strings.ToLower(strings.TrimSpace(key))) {
			parts = append(parts, strings.TrimSpace(attribute))
		}
	}
	isValid := httpguts.ValidHeaderFieldName(name) && !slices.ContainsFunc(parts, hidesCookie)
	return strings.Join(parts, "; "), isValid
}

// hidesCookie reports whether a client that splits Set-Cookie at commas would find another cookie in a part of it.
func hidesCookie(part string) bool {
	afterCommas := strings.Split(part, ",")[1:]
	return slices.ContainsFunc(afterCommas, func(rest string) bool {
		name, _, hasValue := strings.Cut(rest, "=")
		return hasValue && httpguts.ValidHeaderFieldName(strings.TrimSpace(name))
	})
}

// scopeCookies applies scopeCookie to the headers of a response.
func scopeCookies(function string, h http.Header) {
	lines := h["Set-Cookie"]
	if len(lines) == 0 {
		return
	}
	delete(h, "Set-Cookie")
	for _, line := range slices.Concat(lines, wideDeletions(function, lines, time.Now())) {
		if scoped, passes := scopeCookie(function, line); passes {
			h.Add("Set-Cookie", scoped)
		}
	}
}

// noteInvalidCookies lets the worker's log say that scopeCookies will remove a cookie.
func noteInvalidCookies(function string, h http.Header, dropped *Dropped) {
	for _, line := range h["Set-Cookie"] {
		if _, passes := scopeCookie(function, line); !passes {
			dropped.note("Set-Cookie")
		}
	}
}

// ownCookies returns those of a caller's cookies that a server has set, each as NAME=VALUE with the server's name.
func ownCookies(function string, lines []string, dropped *Dropped) []string {
	var own []string
	for _, line := range lines {
		for cookie := range strings.SplitSeq(line, ";") {
			marked, value, _ := cutCookie(cookie)
			name := strings.TrimPrefix(strings.TrimPrefix(marked, securePrefix), markedName(function, ""))
			if markedName(function, name) == marked {
				own = append(own, name+"="+value)
			} else {
				dropped.note("Cookie")
			}
		}
	}
	return own
}
