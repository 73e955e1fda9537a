package forward

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
)

// overrideHeaders are the headers by which a POST stands for another method, in canonical form. If one were dropped,
// the server would run the POST in that method's place.
var overrideHeaders = []string{"X-Http-Method-Override", "X-Http-Method", "X-Method-Override"}

// forbiddenOverrides open a tunnel, or echo the request with the key that the worker has added. Browsers forbid the
// same three.
var forbiddenOverrides = []string{http.MethodConnect, http.MethodTrace, "TRACK"}

// OverrideError refuses a request for one of its overrideHeaders.
type OverrideError struct{ Header, Problem string }

func (e *OverrideError) Error() string { return e.Header + ": " + e.Problem }

// isOverride reports whether a header is among overrideHeaders.
func isOverride(name string) bool {
	return slices.ContainsFunc(overrideHeaders, func(override string) bool { return strings.EqualFold(name, override) })
}

// checkOverrides returns an *OverrideError unless the overrideHeaders of a request may pass. Its names are canonical.
func (r Request) checkOverrides() error {
	for _, name := range overrideHeaders {
		for _, value := range r.Header[name] {
			for method := range strings.SplitSeq(strings.ToUpper(value), ",") {
				if problem := r.problemOfOverride(strings.TrimSpace(method)); problem != "" {
					return &OverrideError{Header: name, Problem: problem}
				}
			}
		}
	}
	return nil
}

// problemOfOverride returns why the request may not stand for a method, or "". Only a POST may: servers differ in
// whether they override other methods, and caches, proxies and clients take a GET for harmless.
func (r Request) problemOfOverride(method string) string {
	switch {
	case slices.Contains(forbiddenOverrides, method):
		return "the method " + method + " is not forwarded"
	case r.Method == http.MethodPost, method == r.Method, method == "":
		return ""
	}
	return fmt.Sprintf("a %s can't stand for %.32q; send a POST, or use that method itself", r.Method, method)
}
