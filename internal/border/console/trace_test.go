package console

import (
	"strings"
	"testing"
)

func TestTrace_Metadata_IsLinkedOnlyIfValid(t *testing.T) {
	p, id := &page{c: &Console{o: Options{TraceURL: "https://traces.example/{trace_id}"}}}, strings.Repeat("a1", 16)
	for parent, want := range map[string]string{"00-" + id + "-00f067aa0ba902b7-01": "https://traces.example/" + id, "00-../x-00f067aa0ba902b7-01": "", "": ""} {
		if got, ok := p.trace(map[string]string{"traceparent": parent}); got.Path != want || ok != (want != "") {
			t.Errorf("%q: got %v, want %q", parent, got, want)
		}
	}
}

func TestCheckTraceURL_NoWebAddressOrNoPlaceholder_IsRefused(t *testing.T) {
	for address, valid := range map[string]bool{"": true, "http://a/?q={trace_id}": true, "http://a/": false, "javascript://a/{trace_id}": false, "a/{trace_id}": false} {
		if err := CheckTraceURL(address); (err == nil) != valid {
			t.Errorf("%q: %v", address, err)
		}
	}
}
