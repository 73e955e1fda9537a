package console

import (
	"fmt"
	"net/url"
	"regexp"
	"strings"
)

const tracePlaceholder = "{trace_id}"

// CheckTraceURL returns an error unless address is empty or valid as Options.TraceURL.
func CheckTraceURL(address string) error {
	if address == "" {
		return nil
	}
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || !strings.Contains(address, tracePlaceholder) {
		return fmt.Errorf("%q must be an http or https address that contains %s", address, tracePlaceholder)
	}
	return nil
}

// traceParent matches a W3C traceparent. Its group is the ID of the trace.
var traceParent = regexp.MustCompile(`^[0-9a-f]{2}-([0-9a-f]{32})-[0-9a-f]{16}-[0-9a-f]{2}`)

// trace returns the trace that a task's metadata names; ok is false if there is none.
func (p *page) trace(metadata map[string]string) (f fact, ok bool) {
	found := traceParent.FindStringSubmatch(metadata["traceparent"])
	if found == nil {
		return fact{}, false
	}
	return fact{p.T["Trace"], found[1], strings.ReplaceAll(p.c.o.TraceURL, tracePlaceholder, found[1])}, true
}
