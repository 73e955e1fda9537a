package forward

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	_ "reparto/internal/test/testkit/surroundings" // the same on every machine
)

func TestCheckPath(t *testing.T) {
	for _, path := range []string{"", "/", "/a/b", "/a//b", "/./a", "/a..b", "/a%2Fb", "/a%20b", "/100%25", "/%E9", "/a;b=c", "/.a"} {
		if err := CheckPath(path); err != nil {
			t.Errorf("%q is refused: %v", path, err)
		}
	}
	for _, path := range []string{
		"a", "@host/", ":1/", "..", "/..", "/../a", "/a/..", "/..;/a", "/%2e%2E/a", "/.%2e", "/a%2F..%2Fb", "/%252e%252e/", "/%25%32%65",
		"/a%252F", "/%255C", "/%2525", `/a\b`, "/a%5cb", "/%00", "/.%09./a", "/a%0D%0A", "/%7F", "/%C2%85", "/%", "/%u002e", "/a?b",
	} {
		if err := CheckPath(path); !errors.Is(err, ErrPath) {
			t.Errorf("%q: %v; want ErrPath", path, err)
		}
	}
}

func TestRequest_EncodedAndDecoded_KeepsEachByte(t *testing.T) {
	sent := Request{Method: "PATCH", Path: "/a%2fb|c", Query: "x=%zz;y=<1>", Origin: "https://[::1]:8443", Header: http.Header{
		"X-Name": {"Jos\xe9", "José", "a\tb", ""}, "Sec-Websocket-Key": {"a"},
	}, Caller: netip.MustParseAddr("2001:db8::1"), Tag: TagOf("a"), IsHandshake: true}
	metadata, err := sent.Encode(nil)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := DecodeRequest(metadata); err != nil || !reflect.DeepEqual(got, sent) {
		t.Errorf("got %+v, %v; want %+v", got, err, sent)
	}
}

func TestDecodeRequest_UnsendableBytes_AreEscaped(t *testing.T) {
	got, err := DecodeRequest(map[string]string{methodKey: "GET", pathKey: "/é #", queryKey: "a HTTP/1.1\r\n#"})
	if err != nil || got.Path != "/%C3%A9%20%23" || got.Query != "a%20HTTP/1.1%0D%0A%23" {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestDecodeRequest_InvalidMetadata_IsRefused(t *testing.T) {
	for name, metadata := range map[string]map[string]string{
		"none":            nil,
		"method":          {methodKey: "CONNECT"},
		"lower case":      {methodKey: "get"},
		"path":            {methodKey: "GET", pathKey: "/../a"},
		"no JSON":         {methodKey: "GET", headersKey: "Accept: */*"},
		"line break":      {methodKey: "GET", headersKey: `{"A":["1\r\nB: 2"]}`},
		"wide line break": {methodKey: "GET", headersKey: `{"A":["1\u010d\u010aB: 2"]}`},
	} {
		if got, err := DecodeRequest(metadata); err == nil {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestDecodeRequest_Headers_OnlyHarmlessOnesPass(t *testing.T) {
	all := http.Header{"connection": {"close, X-One", "x-two"}, "accept": {"*/*"}}
	for name := range strings.FieldsSeq(`Reparto-Authorization Proxy-Authorization Cookie2 Sec-WebSocket-Key Origin Referer Expect Host Content-Length
		Transfer-Encoding TE Trailer Upgrade Keep-Alive Forwarded Via X-Forwarded-For X-Real-IP X-Original-URL X-Rewrite-URL
		X-HTTP-Host-Override X-Auth-Request-Access-Token Proxy Reparto-Principal Reparto_Principal Reparto.Principal X_Any
		Sec-Fetch-Site X-One X-Two A:B`) {
		all[name] = []string{"1"}
	}
	got, err := DecodeRequest(map[string]string{methodKey: "GET", headersKey: string(marshal(all))})
	if want := (http.Header{"Accept": {"*/*"}}); err != nil || !reflect.DeepEqual(got.Header, want) {
		t.Errorf("got %v, %v; want %v", got.Header, err, want)
	}
}

var public = Public{Function: "/http/llm", Origin: "https://balancer.test"}

// dangerous are headers of a response that must not pass.
var dangerous = strings.Fields(`Set-Cookie Set-Cookie2 Refresh Access-Control-Allow-Origin Clear-Site-Data Alt-Svc
	Strict-Transport-Security Content-Security-Policy Content-Security-Policy-Report-Only Cache-Control CDN-Cache-Control
	Surrogate-Control Service-Worker-Allowed Transfer-Encoding Trailer Upgrade Keep-Alive Proxy-Authenticate NEL Report-To
	Reporting-Endpoints Cross-Origin-Opener-Policy Cross-Origin-Resource-Policy Permissions-Policy Referrer-Policy Accept-CH
	Timing-Allow-Origin Speculation-Rules Use-As-Dictionary Origin-Agent-Cluster X-Accel-Redirect X-Accel-Buffering X-Sendfile
	X-Frame-Options X-Content-Type-Options X-XSS-Protection Reparto-Task-Id`)

func TestDecodeHead_Headers_PassUnlessDangerous(t *testing.T) {
	all := http.Header{"Connection": {"X-Hop"}, "content-type": {"text/html"}, "X-Request-Id": {"\u00e9"}}
	want := http.Header{
		"Content-Type": {"text/html"}, "X-Request-Id": {"\xe9"},
		"Content-Security-Policy": {"sandbox; default-src 'none'"}, "X-Content-Type-Options": {"nosniff"},
		"Cache-Control": {"no-store"}, "X-Accel-Buffering": {"no"},
	}
	for _, name := range append(strings.Fields("X-Hop X_Accel_Redirect Set.Cookie A:B \u212aey"), dangerous...) {
		all[name] = []string{"1"}
	}
	for name := range strings.FieldsSeq(`WWW-Authenticate Mcp-Session-Id Retry-After RateLimit-Policy Vary Date Server
		Server-Timing Openai-Processing-Ms Upload-Offset Refresh-Token X-Content-Duration request_id`) {
		all[name] = []string{"1", "2"}
		want[http.CanonicalHeaderKey(name)] = all[name]
	}
	got, err := DecodeHead(marshal(Head{Status: 401, Header: all}), public)
	if err != nil || !reflect.DeepEqual(got, Head{Status: 401, Header: want}) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}

func TestEncode_DroppedHeaders_AreLoggedOnceAndWithinABound(t *testing.T) {
	var log strings.Builder
	dropped := NewDropped(slog.New(slog.NewTextHandler(&log, nil)), "dropped")
	for i := range 2 * maxDropped {
		header := http.Header{"Set-Cookie": {"secret"}, "Connection": {"close"}, "Etag": {"1"}, fmt.Sprint("Sec-", i): {"1"}}
		if _, err := (Head{Status: 200, Header: header}).Encode(public, dropped); err != nil {
			t.Fatal(err)
		}
	}
	for text, want := range map[string]int{"\n": maxDropped, "header=Set-Cookie": 1, "secret": 0, "Connection": 0, "Etag": 0} {
		if got := strings.Count(log.String(), text); got != want {
			t.Errorf("the log has %q %d times; want %d", text, got, want)
		}
	}
}

func TestDecodeHead_ContentType_IsNeverAScript(t *testing.T) {
	const inert = "application/octet-stream"
	for sent, want := range map[string]string{
		"": inert, "text/javascript": inert, "Application/X-ECMAScript; charset=utf-8": inert, "text/jscript": inert,
		"text/plain;a=b, text/javascript": inert, "text/plain\ntext/livescript": inert,
		"application/subscription+json": "application/subscription+json", "text/plain; of=javascript": "text/plain; of=javascript",
	} {
		got, err := DecodeHead(marshal(Head{Status: 200, Header: http.Header{"Content-Type": strings.Split(sent, "\n")}}), public)
		if kinds := got.Header["Content-Type"]; err != nil || len(kinds) != 1 || kinds[0] != want {
			t.Errorf("%q becomes %q, %v; want %q", sent, kinds, err, want)
		}
	}
}

func TestDecodeHead_InvalidPiece_IsRefused(t *testing.T) {
	for _, piece := range []string{
		``, `hello`, `{}`, `{"status":101}`, `{"status":600}`, `{"status":200,"headers":{"X-A":["\n"]}}`,
		`{"status":200,"headers":{"Content-Length":["-1"]}}`, `{"status":200,"headers":{"Content-Length":["1"],"content-length":["2"]}}`,
	} {
		if got, err := DecodeHead([]byte(piece), public); err == nil {
			t.Errorf("%s: got %v", piece, got)
		}
	}
}

func TestBodyLength_ResponseWithoutABody_IgnoresTheDeclaredLength(t *testing.T) {
	for _, c := range []struct {
		method string
		status int
		want   int64
	}{{"GET", 200, 1234}, {"HEAD", 200, 0}, {"DELETE", 204, 0}, {"GET", 304, 0}} {
		head := Head{Status: c.status, Header: http.Header{"Content-Length": {"1234"}}}
		if got := head.BodyLength(c.method); got != c.want {
			t.Errorf("%s with %d has a body of %d bytes, want %d", c.method, c.status, got, c.want)
		}
	}
}

// FuzzDecodeHead: whatever a worker emits, the response has no header with which a server could act as the console.
func FuzzDecodeHead(f *testing.F) {
	f.Add("Set-Cookie", "a=b", "X-Request-Id", "7")
	for _, cookie := range hostileCookies {
		f.Add("Set-Cookie", cookie, "set-cookie", "b=c")
	}
	f.Add("content-type", "text/html", "Content-Type", "text/javascript")
	f.Add("x-accel-redirect", "/console/", "Content-Security-Policy", "default-src *")
	f.Add("X-A", "1\r\nSet-Cookie: a=b", "X-A\r\nLocation", "/")
	for _, address := range append(ownAddresses, forbiddenAddresses...) {
		f.Add("location", address, "link", "<"+address+">; rel=up, </http/llm/a>; rel=preload")
	}
	f.Fuzz(func(t *testing.T, name1, value1, name2, value2 string) {
		head, err := DecodeHead(marshal(Head{Status: 302, Header: http.Header{name1: {value1}, name2: {value2}}}), public)
		if err != nil {
			return
		}
		for _, address := range append(head.Header["Location"], head.Header["Content-Location"]...) {
			wantNoOtherPath(t, address)
		}
		for _, found := range regexp.MustCompile(`(?:^|, )<([^>]*)>`).FindAllStringSubmatch(head.Header.Get("Link"), 1) {
			wantNoOtherPath(t, found[1])
		}
		for _, cookie := range head.Header["Set-Cookie"] {
			wantScoped(t, cookie)
		}
		delete(head.Header, "Set-Cookie")
		var written strings.Builder
		if err := head.Header.Write(&written); err != nil {
			t.Fatal(err)
		}
		fixed := map[string]int{
			"content-security-policy: sandbox; default-src 'none'": 0, "x-content-type-options: nosniff": 0,
			"cache-control: no-store": 0, "x-accel-buffering: no": 0,
		}
		for line := range strings.Lines(strings.ToLower(written.String())) {
			line = strings.TrimSuffix(line, "\r\n")
			if _, isFixed := fixed[line]; isFixed {
				fixed[line]++
			} else if isDangerous(line) {
				t.Errorf("the response has the line %q", line)
			}
		}
		for line, n := range fixed {
			if n != 1 {
				t.Errorf("the response has %q %d times", line, n)
			}
		}
	})
}

func isDangerous(line string) bool {
	kind, isType := strings.CutPrefix(line, "content-type: ")
	if isType {
		return hasAnyPrefix(kind, "text/javascript", "application/javascript")
	}
	if links, isLink := strings.CutPrefix(line, "link: "); isLink {
		return regexp.MustCompile(`^<[^>]*>; *rel="?preload"?$`).MatchString(links)
	}
	name, _, _ := strings.Cut(line, ":")
	return slices.ContainsFunc(dangerous, func(d string) bool { return strings.EqualFold(d, name) })
}

// wantNoOtherPath follows an address from a forwarded path, with a browser's repairs.
func wantNoOtherPath(t *testing.T, address string) {
	t.Helper()
	repaired := strings.NewReplacer(`\`, "/", "\t", "", "%2e", ".", "%2E", ".").Replace(strings.TrimSpace(address))
	from, _ := url.Parse(public.Origin + "/http/llm/a")
	to, err := from.Parse(repaired)
	if err == nil && strings.EqualFold(to.Host, from.Host) && !strings.HasPrefix(to.Path+"/", "/http/llm/") {
		t.Errorf("%q leads to %s", address, to)
	}
}
