package forward

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"
	"unicode"
)

// passesIn reports whether a header of a request may reach the server. name is in lower case.
func passesIn(name string) bool {
	switch name {
	case "connection", "keep-alive", "te", "trailer", "transfer-encoding", "upgrade", "http2-settings", "expect",
		"host", "content-length": // they describe one connection
		return false
	case "authorization", "cookie", "cookie2", "origin", "referer": // they are meant for the balancer
		return false
	case "forwarded", "via", "proxy", "x-forwarded", "x-real-ip", "x-client-ip", "x-cluster-client-ip", "true-client-ip",
		"cf-connecting-ip", "x-host", "x-rewrite-url", "x-method-override": // a server may trust them as a proxy's
		return false
	}
	return !hasAnyPrefix(name, "reparto-", "sec-", "proxy-", "x-forwarded-", "x-original-", "x-http-", "x-envoy-",
		"x-auth-request-", "x-amzn-oidc-", "x-goog-iap-", "cf-access-") // the last four have tokens of a sign-on
}

// passesOut reports whether a header of a response may reach the caller. name is in lower case. The console has the
// same origin as the response, so this lists what is allowed.
func passesOut(name string) bool {
	switch name {
	case "content-type", "content-length", "content-encoding", "content-disposition", "content-language",
		"content-range", "accept-ranges", "etag", "last-modified", "retry-after", "allow":
		return true
	}
	commandsProxy := hasAnyPrefix(name, "x-accel-", "x-sendfile", "x-lighttpd-", "x-litespeed-", "x-reproxy-", "x-envoy-")
	commandsBrowser := hasAnyPrefix(name, "x-content-", "x-frame-", "x-xss-", "x-webkit-", "x-dns-prefetch-",
		"x-download-options", "x-permitted-cross-domain-", "x-ua-compatible")
	return strings.HasPrefix(name, "x-") && !commandsProxy && !commandsBrowser
}

// filter returns the headers that pass, without those that Connection names. The result shares nothing with all.
func filter(all http.Header, passes func(name string) bool) http.Header {
	var ofConnection []string
	for name, values := range all {
		if strings.EqualFold(name, "Connection") {
			for option := range strings.SplitSeq(strings.Join(values, ","), ",") {
				ofConnection = append(ofConnection, strings.ToLower(strings.TrimSpace(option)))
			}
		}
	}
	passed := http.Header{}
	for name, values := range all {
		// Servers of the CGI kind read an underscore or a dot as a hyphen, which would evade each rule.
		if name == "" || !consistsOf(name, "-") {
			continue
		}
		lower := strings.ToLower(name)
		if !passes(lower) || slices.Contains(ofConnection, lower) {
			continue
		}
		for _, value := range values {
			passed.Add(name, value)
		}
	}
	return passed
}

// toText replaces each byte of the values with the character of that number, as ISO 8859-1 does. A value need not be
// UTF-8, but JSON must be.
func toText(h http.Header) http.Header {
	for _, values := range h {
		for i, value := range values {
			characters := make([]rune, len(value))
			for j := range len(value) {
				characters[j] = rune(value[j])
			}
			values[i] = string(characters)
		}
	}
	return h
}

var errValue = errors.New("the value of a header has a control character, or one above U+00FF")

// fromText reverses toText.
func fromText(h http.Header) (http.Header, error) {
	for _, values := range h {
		for i, value := range values {
			octets := make([]byte, 0, len(value))
			for _, c := range value {
				isControl := c < ' ' && c != '\t' || c == unicode.MaxASCII
				if isControl || c > unicode.MaxLatin1 {
					return nil, errValue
				}
				octets = append(octets, byte(c))
			}
			values[i] = string(octets)
		}
	}
	return h, nil
}

// marshal is json.Marshal without the escapes for HTML, which would only use up the limits.
func marshal(v any) []byte {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(v) // never fails with numbers and strings
	return bytes.TrimSpace(text.Bytes())
}
