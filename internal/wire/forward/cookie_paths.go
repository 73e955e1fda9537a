package forward

import (
	"strconv"
	"strings"
	"time"
)

// Only the worker knows the server's URL, and only the balancer writes a cookie's Path. So if the server's Path is
// strictly below that URL, the worker adds the rest as pathAttribute, and the balancer appends it to the function's
// path. Any other cookie holds for all paths of the function.

// pathAttribute is the attribute of Set-Cookie by which a worker narrows a cookie. No caller gets it.
const pathAttribute = "Reparto-Path"

// maxCookieAttribute is the length in bytes above which browsers ignore the value of an attribute.
const maxCookieAttribute = 1024

// MapCookiePaths narrows each cookie whose Path is strictly below the server's URL. below returns what follows that URL
// in a path.
func (h Head) MapCookiePaths(below func(path string) (rest string, isBelow bool)) {
	for i, line := range h.Header["Set-Cookie"] {
		_, _, attributes := cutCookie(line)
		rest, isBelow := below(lastAttribute(attributes, "Path"))
		if isBelow && len(rest) > len("/") {
			h.Header["Set-Cookie"][i] = line + "; " + pathAttribute + "=" + rest
		}
	}
}

// lastAttribute returns the value of a cookie's attribute, or "". Of several, browsers take the last.
func lastAttribute(attributes, name string) (value string) {
	for attribute := range strings.SplitSeq(attributes, ";") {
		key, text, _ := strings.Cut(attribute, "=")
		if strings.EqualFold(strings.TrimSpace(key), name) {
			value = strings.TrimSpace(text)
		}
	}
	return value
}

// cookiePath returns the Path that a caller gets for a cookie with these attributes, which may come from any worker.
// The function's own path has no slash at its end, so that it also matches a request for /http/NAME itself.
func cookiePath(function, attributes string) string {
	rest := lastAttribute(attributes, pathAttribute)
	if !strings.HasPrefix(rest, "/") || len(function+rest) > maxCookieAttribute {
		return function
	}
	return function + rest
}

// wideDeletions returns the values of Set-Cookie that delete the wide forms of the narrowed cookies that a response
// deletes, unless the response sets that form itself. A caller may have the wide form from a release up to 0.13.0, or
// from a worker that narrows no cookie, and would otherwise stay signed in.
func wideDeletions(function string, lines []string, now time.Time) (deletions []string) {
	hasWideForm := map[string]bool{}
	for _, line := range lines {
		name, _, attributes := cutCookie(line)
		if cookiePath(function, attributes) == function {
			hasWideForm[name] = true
		}
	}
	for _, line := range lines {
		name, _, attributes := cutCookie(line)
		if !hasWideForm[name] && deletesCookie(attributes, now) {
			hasWideForm[name] = true
			deletions = append(deletions, name+"=;"+attributes+"; "+pathAttribute+"=")
		}
	}
	return deletions
}

// expiryLayouts are the forms of Expires that servers write, with spaces in place of hyphens.
var expiryLayouts = []string{
	"Mon, 2 Jan 2006 15:04:05 MST", "Mon, 2 Jan 06 15:04:05 MST", "Monday, 2 Jan 06 15:04:05 MST", time.ANSIC,
}

// deletesCookie reports whether the attributes of a cookie make it expire at once.
func deletesCookie(attributes string, now time.Time) bool {
	if seconds, err := strconv.Atoi(lastAttribute(attributes, "Max-Age")); err == nil {
		return seconds <= 0
	}
	expires := strings.ReplaceAll(lastAttribute(attributes, "Expires"), "-", " ")
	for _, layout := range expiryLayouts {
		if at, err := time.Parse(layout, expires); err == nil {
			return !at.After(now)
		}
	}
	return false
}
