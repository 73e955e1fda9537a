package forward

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
	"unicode"
)

// ErrPath refuses a path by which a server might leave the URL that its worker has configured.
var ErrPath = errors.New(`the path must not have "/..", a backslash, a control character or a broken escape, ` +
	"and must not be encoded twice")

// CheckPath returns ErrPath unless an escaped path stays below any URL that it is appended to. It never repairs a
// path, since servers differ in how often they decode one, and in what they take for a separator.
func CheckPath(escaped string) error {
	if escaped != "" && escaped[0] != '/' {
		return ErrPath
	}
	decoded, err := url.PathUnescape(escaped)
	if err != nil || strings.Contains(escaped, "?") || strings.ContainsFunc(decoded, unicode.IsControl) {
		return ErrPath
	}
	decoded = strings.ToLower(decoded)
	for _, forbidden := range []string{"/..", `\`, "%2e", "%2f", "%5c", "%25"} {
		if strings.Contains(decoded, forbidden) {
			return ErrPath
		}
	}
	return nil
}

// escapeUnsendable escapes the bytes of a path or a query that a request line can't carry, although lenient servers
// such as Go's accept them. All other bytes stay as they are.
func escapeUnsendable(s string) string {
	var escaped strings.Builder
	for _, c := range []byte(s) {
		if c <= ' ' || c > '~' || c == '#' {
			fmt.Fprintf(&escaped, "%%%02X", c)
		} else {
			escaped.WriteByte(c)
		}
	}
	return escaped.String()
}
