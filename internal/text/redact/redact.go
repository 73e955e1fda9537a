// Package redact removes the secrets from the URLs of servers, for logs and errors.
//
// It works on the text, since a URL that a parser refuses or misreads has secrets too.
package redact

import (
	"net/url"
	"regexp"
	"strings"
)

const mask = "xxxxx"

const host = `(\[[^\]]*\]|[^@/?:,]*)(:\d*)?`

var (
	// plain matches what follows the scheme if only one reading is possible. Its first group
	// is the user and the password.
	plain = regexp.MustCompile(`(?s)^([^@/]*@)?` + host + `(,` + host + `)*(/[^@?]*)?(\?([\w%]+=.*)?)?$`)
	// parameter matches a name with what precedes it, in a query or in "host=h password=p".
	parameter = regexp.MustCompile(`(?:^|[?&;\s])\s*([\w%.-]+)\s*=`)
	secret    = regexp.MustCompile(`(?i)(password|passwd|pwd|secret|token|_key)$`)
	// nested matches the password of a URL that is the value of a parameter.
	nested = regexp.MustCompile(`(=\w+://[^:/@&]*:)[^&]*@`)
	scheme = regexp.MustCompile(`^[A-Za-z][\w+.:-]*://`)
)

// URL returns a URL with xxxxx for its password and for the values of secret parameters.
// If it is unclear where the password ends, more than the password is replaced.
func URL(location string) string {
	prefix := scheme.FindString(location)
	rest := nested.ReplaceAllString(location[len(prefix):], "${1}"+mask+"@")
	end := strings.LastIndexByte(rest, '@')
	if m := plain.FindStringSubmatch(rest); m != nil {
		end = len(m[1]) - 1
	}
	colon := strings.IndexByte(rest, ':')
	if colon < 0 || end < colon {
		return prefix + parameters(rest)
	}
	if before := rest[:end]; parameters(before) != before { // the @ may be part of a parameter
		return prefix + parameters(rest[:colon]) + ":" + mask
	}
	return prefix + rest[:colon] + ":" + mask + parameters(rest[end:])
}

// parameters replaces the values of secret parameters. A value ends at the next "&name=".
func parameters(text string) string {
	var b strings.Builder
	from, hiding := 0, false
	for _, m := range parameter.FindAllStringSubmatchIndex(text, -1) {
		if hiding && text[m[0]] != '&' {
			continue
		}
		if hiding {
			from = m[0]
		}
		name, err := url.PathUnescape(text[m[2]:m[3]])
		if hiding = err != nil || secret.MatchString(name); hiding {
			b.WriteString(text[from:m[1]] + mask)
		}
	}
	if !hiding {
		b.WriteString(text[from:])
	}
	return b.String()
}

// Ambiguous reports whether a parser may take a part of the URL's password for the host or
// the path, which errors contain. The cause is an @ or a / that is not written as %40 or %2F.
func Ambiguous(location string) bool {
	rest := location[len(scheme.FindString(location)):]
	return strings.Contains(rest, "@") && !plain.MatchString(rest)
}
