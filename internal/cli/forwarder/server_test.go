package forwarder

import (
	"bufio"
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"path"
	"strings"
	"testing"

	_ "reparto/internal/test/testkit/surroundings" // the same on every machine
	"reparto/worker"
)

func TestParse_WrongSpec_SaysWhatToGive(t *testing.T) {
	for spec, want := range map[string]string{
		"":                                  "give NAME=URL",
		"http://127.0.0.1:8000/?a=b":        "give NAME=URL",
		"=http://127.0.0.1":                 "invalid name",
		"a/b=http://127.0.0.1":              "invalid name",
		"..=http://127.0.0.1":               "invalid name",
		"a=127.0.0.1:8000":                  "http:// is missing",
		"a=localhost:8000/v1":               "http:// is missing",
		"a=httpbin:8000":                    "http:// is missing",
		"a=http:/localhost":                 "give NAME=http://",
		"a= ":                               "the URL is missing",
		"a=/run/app.sock":                   "unix: is missing",
		"a=unix:":                           "the socket is missing",
		"a=http://one:1/v1,http://two:2/v1": "two URLs",
		"a=http://one/v1 http://two/v1":     "two URLs",
		"a=unix:/one,unix:/two":             "two URLs",
		"a=http://one,two":                  "two hosts",
		"a=http://one/v1 two":               "has a space",
		"a=ftp://127.0.0.1":                 "give NAME=http://",
		"a=http://:8000":                    "give NAME=http://",
		"a=http://127.0.0.1:80000":          "invalid port",
		"a=http://u:secret@127.0.0.1":       "--forward-token-file",
		"a=http://127.0.0.1/?k=secret":      "has a query",
		"a=http://127.0.0.1/v1#":            "has a query or a fragment",
		"a=http://127.0.0.1/v1/../api/":     `must not have "/.."`,
	} {
		_, err := Parse(spec)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: %v; want %q, and no secret", spec, err, want)
		}
	}
}

func TestParse_AsTyped_GivesTheCleanURL(t *testing.T) {
	for spec, want := range map[string]string{
		" a = http://localhost:8000/v1 \r": "http://localhost:8000/v1",
		"a=HTTP://localhost":               "http://localhost",
		"a=unix:/run/app.sock":             "unix:/run/app.sock",
		"a=unix:///run/app.sock":           "unix:/run/app.sock",
		"a=unix:app.sock:/v1":              "unix:app.sock:/v1",
		"a=http://unix:/run/app.sock:":     "unix:/run/app.sock",
	} {
		if s, err := Parse(spec); err != nil || s.URL() != want || s.Function != "/http/a" || s.IsExposed() {
			t.Errorf("%q: %+v, %v; want %s", spec, s, err, want)
		}
	}
}

// sent returns the bytes that a server at this URL gets for a task; nil if the task is refused.
func sent(t *testing.T, address string, metadata map[string]string) []byte {
	t.Helper()
	server, err := Parse("a=" + address)
	if err != nil {
		t.Fatal(err)
	}
	task := worker.Task{Function: "/http/llm", Metadata: metadata, Payload: []byte("body"), Owner: "shop"}
	r, err := decode(task)
	if err != nil {
		return nil
	}
	req := handler{server: server}.requestOf(t.Context(), task, r)
	if req.URL.Scheme != "http" || req.URL.Host != "server.test:8000" {
		t.Fatalf("the request goes to %s://%s", req.URL.Scheme, req.URL.Host)
	}
	var wire bytes.Buffer
	if err := req.Write(&wire); err != nil {
		t.Fatalf("an accepted request can't be sent: %v", err)
	}
	return wire.Bytes()
}

func TestRequest_Path_FollowsTheURLUnchanged(t *testing.T) {
	for _, c := range []struct{ base, path, want string }{
		{"", "", "/"}, {"/", "/a", "/a"}, {"/v1", "", "/v1"}, {"/v1/", "", "/v1/"}, {"/v1/", "/", "/v1/"}, {"/v1/", "/a", "/v1/a"},
		{"/v%201", "//a/./%2f|%7e", "/v%201//a/./%2f|%7e"}, {"", "//other.test/a%2Fb", "//other.test/a%2Fb"},
	} {
		wire := sent(t, "http://server.test:8000"+c.base, map[string]string{"http:method": "GET", "http:path": c.path, "http:query": "q"})
		if line, _, _ := strings.Cut(string(wire), "\r\n"); line != "GET "+c.want+"?q HTTP/1.1" {
			t.Errorf("%q and %q give %q; want %s", c.base, c.path, line, c.want)
		}
	}
}

// FuzzRequest: whatever the metadata says, the server gets one request, for a path below its URL, without a credential.
func FuzzRequest(f *testing.F) {
	for _, p := range []string{"/a", "/../a", "/%2e%2e/a", "/%252e%252E/a", "/..%2fa", `/..\a`, "/..;/a", "@other.test/", "//a", "/a HTTP/1.1\r\n\r\n"} {
		f.Add("POST", p, "a=b", "Accept", "*/*")
	}
	f.Add("GET", "/", "#\r\nCookie: a", "authorization", "Bearer a")
	f.Add("PUT", "", "", "Transfer-Encoding", "chunked")
	f.Add("GET", "/", "", "Reparto_Principal", "ops\r\nHost: other.test")
	f.Fuzz(func(t *testing.T, method, target, query, name, value string) {
		headers, _ := json.Marshal(http.Header{name: {value}})
		wire := sent(t, "http://server.test:8000/v1", map[string]string{
			"http:method": method, "http:path": target, "http:query": query, "http:headers": string(headers),
			"http:origin": "http://" + value,
		})
		if wire == nil {
			return
		}
		connection := bufio.NewReader(bytes.NewReader(wire))
		req, err := http.ReadRequest(connection)
		if err != nil {
			t.Fatalf("%v:\n%s", err, wire)
		}
		body, _ := io.ReadAll(req.Body)
		if rest, _ := io.ReadAll(connection); string(body) != "body" || len(rest) > 0 || req.Host != "server.test:8000" {
			t.Errorf("it is not one request for the server:\n%s", wire)
		}
		escaped, _, _ := strings.Cut(req.RequestURI, "?")
		for _, reading := range readingsOf(escaped) {
			if reading != "/v1" && !strings.HasPrefix(reading, "/v1/") {
				t.Errorf("a server may read %q as %q", escaped, reading)
			}
		}
		for name, values := range req.Header {
			switch strings.NewReplacer("_", "-", ".", "-").Replace(strings.ToLower(name)) {
			case "reparto-authorization", "proxy-authorization", "cookie", "x-forwarded-for", "upgrade":
				t.Errorf("the server gets %s", name)
			case "reparto-principal":
				if len(values) != 1 || values[0] != "shop" {
					t.Errorf("the server gets %s: %q", name, values)
				}
			}
		}
	})
}

// readingsOf returns the paths that servers may take an escaped one for. They decode up to three times, take a backslash
// for a slash, and drop the parameters of a segment.
func readingsOf(escaped string) (all []string) {
	for range 4 {
		segments := strings.Split(strings.ReplaceAll(escaped, `\`, "/"), "/")
		for i := range segments {
			segments[i], _, _ = strings.Cut(segments[i], ";")
		}
		all = append(all, path.Clean(escaped), path.Clean(strings.Join(segments, "/")))
		decoded, err := url.PathUnescape(escaped)
		if err != nil {
			break
		}
		escaped = decoded
	}
	return all
}
