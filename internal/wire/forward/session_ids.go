package forward

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strings"
)

// The worker puts a label before the ID of a session, as in reparto-0123456789ab~ID. The label has the worker's tag.
// The balancer takes it off again in whichever header or cookie it returns, and so needs neither a table nor a setting.
const labelStart, labelEnd = "reparto-", "~"

// MCPSession is the header that has a session's ID by the specification of MCP.
const MCPSession = "Mcp-Session-Id"

// Sessions says where the responses of a server have the IDs of its sessions, beside Mcp-Session-Id.
type Sessions struct {
	Headers []string // in canonical form
	Cookies []string
}

// Label puts the label for a tag before each ID in the headers of a response.
func (s Sessions) Label(h http.Header, tag string) {
	for name, values := range h {
		if name == MCPSession || slices.Contains(s.Headers, name) {
			for i, id := range values {
				values[i] = withLabel(id, tag)
			}
		}
	}
	for i, line := range h["Set-Cookie"] {
		if name, id, attributes := cutCookie(line); slices.Contains(s.Cookies, name) {
			h["Set-Cookie"][i] = name + "=" + withLabel(id, tag) + ";" + attributes
		}
	}
}

// withLabel leaves an empty ID as it is, since that ends a session.
func withLabel(id, tag string) string {
	quote, rest := cutQuote(id)
	if rest == quote {
		return id
	}
	return quote + labelStart + tag + labelEnd + rest
}

// cutLabel reverses withLabel. For a value without a label, it returns that value and no tag.
func cutLabel(value string) (id, tag string) {
	quote, rest := cutQuote(value)
	rest, hasStart := strings.CutPrefix(rest, labelStart)
	tag, rest, hasEnd := strings.Cut(rest, labelEnd)
	if !hasStart || !hasEnd || !isTag(tag) {
		return value, ""
	}
	return quote + rest, tag
}

// cutQuote splits off the quote that begins a value, if any. A label before that quote would make a cookie invalid.
func cutQuote(value string) (quote, rest string) {
	rest = strings.TrimPrefix(value, `"`)
	return value[:len(value)-len(rest)], rest
}

// HeadersFor returns a caller's headers as a server knows them: with only its own cookies, one in each value of Cookie,
// and without labels. The tag is that of the first label; those in headers come before those in cookies.
func HeadersFor(function string, all http.Header, dropped *Dropped) (h http.Header, tag string) {
	h = all.Clone()
	for _, name := range slices.Sorted(maps.Keys(h)) {
		for i, value := range h[name] {
			id, found := cutLabel(value)
			h[name][i], tag = id, cmp.Or(tag, found)
		}
	}
	delete(h, "Cookie")
	for _, cookie := range ownCookies(function, all["Cookie"], dropped) {
		name, value, _ := strings.Cut(cookie, "=")
		id, found := cutLabel(value)
		h.Add("Cookie", name+"="+id)
		tag = cmp.Or(tag, found)
	}
	return h, tag
}
