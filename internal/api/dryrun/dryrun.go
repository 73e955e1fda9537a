// Package dryrun finds the places where an HTTP request asks for a dry run, so that a route which would ignore
// them can refuse it. Each function returns the name that asks for one, or "".
package dryrun

import (
	"bytes"
	"cmp"
	"encoding/json"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"net/url"
	"strings"

	"reparto/internal/text/parse"
	"reparto/internal/text/textfile"
)

var spellings = []string{"dry", "dry_run", "is_dry_run", "x_dry_run", "validate_only"}

// asks reports whether a name means a dry run, and its value is anything but a clear no.
func asks(name, value string) bool {
	if !parse.Resembles(name, spellings) {
		return false
	}
	on, unclear := parse.Bool(strings.Trim(value, `"`))
	return on || unclear != nil
}

// InHead searches the query and the headers.
func InHead(r *http.Request) string {
	return cmp.Or(inPairs(r.URL.RawQuery), InFields(r.Header), inPairs(strings.Join(r.Header["Prefer"], ",")))
}

// InFields searches headers or a parsed form.
func InFields(fields map[string][]string) string {
	for name, values := range fields {
		for _, value := range values {
			if asks(name, value) {
				return name
			}
		}
	}
	return ""
}

// inPairs also reads the malformed pairs that url.ParseQuery drops.
func inPairs(text string) string {
	for pair := range strings.FieldsFuncSeq(text, func(r rune) bool { return strings.ContainsRune("&;,?", r) }) {
		name, value, _ := strings.Cut(pair, "=")
		if name, _ = url.QueryUnescape(name); asks(name, value) {
			return name
		}
	}
	return ""
}

// maxBody is how many bytes InBody reads.
const maxBody = 64 << 10

// InBody consumes the beginning of a body, and searches it as a form or a JSON object. It tries both, since curl
// declares every body as a form.
func InBody(r *http.Request) (string, error) {
	body, err := io.ReadAll(io.LimitReader(r.Body, maxBody))
	if err != nil {
		return "", err
	}
	if _, of, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); of["boundary"] != "" {
		return inParts(multipart.NewReader(bytes.NewReader(body), of["boundary"])), nil
	}
	body = textfile.Text(body)
	object := json.NewDecoder(bytes.NewReader(body))
	if first, _ := object.Token(); first == json.Delim('{') {
		return inMembers(object), nil
	}
	return inPairs(string(body)), nil
}

func inParts(form *multipart.Reader) string {
	for part, err := form.NextPart(); err == nil; part, err = form.NextPart() {
		if value, _ := io.ReadAll(part); asks(part.FormName(), string(value)) {
			return part.FormName()
		}
	}
	return ""
}

// inMembers reads one member at a time, since a name may come twice and the end may be missing.
func inMembers(object *json.Decoder) string {
	for {
		token, _ := object.Token()
		name, isName := token.(string)
		if !isName {
			return ""
		}
		var value json.RawMessage
		_ = object.Decode(&value) // a malformed value is no clear no
		if asks(name, string(value)) {
			return name
		}
	}
}
