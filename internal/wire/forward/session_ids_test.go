package forward

import (
	"net/http"
	"reflect"
	"testing"
)

func TestLabel_Response_HasTheTagOnlyBeforeSessionIDs(t *testing.T) {
	h := http.Header{
		"Mcp-Session-Id": {"1"}, "X-Session": {"2", ""}, "X-Other": {"3"},
		"Set-Cookie": {`sid="4"; HttpOnly`, "SID=5", "sid=; Max-Age=0", `sid=""`},
	}
	Sessions{Headers: []string{"X-Session"}, Cookies: []string{"sid"}}.Label(h, "0123456789ab")
	want := http.Header{
		"Mcp-Session-Id": {"reparto-0123456789ab~1"}, "X-Session": {"reparto-0123456789ab~2", ""}, "X-Other": {"3"},
		"Set-Cookie": {`sid="reparto-0123456789ab~4"; HttpOnly`, "SID=5", "sid=; Max-Age=0", `sid="";`},
	}
	if !reflect.DeepEqual(h, want) {
		t.Errorf("got %q; want %q", h, want)
	}
}

func TestHeadersFor_Labels_AreRemovedAndTheHeadersWins(t *testing.T) {
	all := http.Header{
		"X-Session": {"reparto-0123456789ab~a~b"}, "Cookie": {"reparto~llm~sid=reparto-ba9876543210~c"},
		"A": {"reparto-0123~d", "reparto-0123456789ag~e", "x reparto-0123456789ab~f", "reparto-0123456789ab"},
	}
	before := all.Clone()
	got, tag := HeadersFor("/http/llm", all, nil)
	want := http.Header{"X-Session": {"a~b"}, "Cookie": {"sid=c"}, "A": before["A"]}
	if !reflect.DeepEqual(got, want) || tag != "0123456789ab" || !reflect.DeepEqual(all, before) {
		t.Errorf("got %q, %q; want %q", got, tag, want)
	}
	if _, tag := HeadersFor("/http/other", http.Header{"Cookie": all["Cookie"]}, nil); tag != "" {
		t.Errorf("another server's cookie gives the tag %q", tag)
	}
}
