package httpport

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/test/testkit"
)

// TestProtect_PagesOfOtherSites_AreRefused: a browser sends these requests for a page that
// its user has only opened.
func TestProtect_PagesOfOtherSites_AreRefused(t *testing.T) {
	p := open(t, api.Options{}, Options{CheckHost: true, Hosts: []string{"tasks.example.com"}, Origins: []string{"https://app.example.com"}})
	for _, c := range []struct {
		name    string
		headers []string
		code    int
		want    string
	}{
		{"curl", nil, 200, "3"},
		{"localhost", []string{"Host: localhost:8080"}, 200, "3"},
		{"configured host", []string{"Host: Tasks.example.com"}, 200, "3"},
		{"DNS rebinding", []string{"Host: evil.example:8080"}, 403, "HOST_NOT_ALLOWED"},
		{"name without a dot", []string{"Host: printer"}, 403, "HOST_NOT_ALLOWED"},
		{"form of another site", []string{"Origin: https://evil.example", "Sec-Fetch-Site: cross-site"}, 403, "ORIGIN_NOT_ALLOWED"},
		{"old browser", []string{"Origin: https://evil.example"}, 403, "ORIGIN_NOT_ALLOWED"},
		{"allowed origin", []string{"Origin: https://app.example.com", "Sec-Fetch-Site: cross-site"}, 200, "3"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := p.do("POST", "/v1/functions/sum", "1,2", c.headers...); got.code != c.code || !strings.Contains(got.body, c.want) {
				t.Errorf("%d %s, want %d with %s", got.code, got.body, c.code, c.want)
			}
			got := p.do("POST", pb.TaskService_Submit_FullMethodName, `{"function":"sum","text":"1,2"}`, append(c.headers, "Content-Type: application/json")...)
			if got.code != c.code || !strings.Contains(got.body, c.want) {
				t.Errorf("Connect: %d %s, want %d with %s", got.code, got.body, c.code, c.want)
			}
		})
	}
}

func TestCheckOrigins_OnlySingleOrigins_AreValid(t *testing.T) {
	if err := CheckOrigins([]string{"https://app.example.com", "http://localhost:5500"}); err != nil {
		t.Error(err)
	}
	for _, origin := range []string{"*", "https://*", "https://*.example.com", "app.example.com", "https://app.example.com/page"} {
		if CheckOrigins([]string{origin}) == nil {
			t.Errorf("%s is accepted", origin)
		}
	}
}

// TestCORS_Preflight_AllowsOnlyConfiguredOrigins sends a browser's preflight request.
func TestCORS_Preflight_AllowsOnlyConfiguredOrigins(t *testing.T) {
	for origins, want := range map[string]string{"https://app.example.com": "https://app.example.com", "": ""} {
		var o Options
		if origins != "" {
			o.Origins = []string{origins}
		}
		p := open(t, api.Options{}, o)
		ask := func(origin string) http.Header {
			return p.do("OPTIONS", pb.TaskService_Submit_FullMethodName, "", "Origin: "+origin, "Access-Control-Request-Method: POST",
				"Access-Control-Request-Headers: authorization,connect-protocol-version,content-type,reparto-meta-customer").header
		}
		got := ask("https://app.example.com")
		if got.Get("Access-Control-Allow-Origin") != want || (want != "") != strings.Contains(got.Get("Access-Control-Allow-Headers"), "reparto-meta-customer") {
			t.Errorf("with origins %q: %v", origins, got)
		}
		if got.Get("Access-Control-Allow-Credentials") != "" {
			t.Error("cookies would be sent")
		}
		if got := ask("https://evil.example"); got.Get("Access-Control-Allow-Origin") != "" {
			t.Errorf("with origins %q, another site is allowed: %v", origins, got)
		}
	}
}

// TestBodies_TooLargeOrEndless_EndOnlyTheirConnection writes requests by hand, since a
// client library would not.
func TestBodies_TooLargeOrEndless_EndOnlyTheirConnection(t *testing.T) {
	p := open(t, api.Options{}, Options{BodyLimit: 100 * time.Millisecond})
	large := strings.Repeat("x", 5<<20)
	for _, c := range []struct {
		name, path, head, body string
		want                   []string
	}{
		{"large", "/v1/functions/sum", "Content-Length: 5242880", large, []string{"413 ", "more than 3145728 bytes"}},
		{"never ends", "/v1/functions/sum", "Content-Length: 100", "1,2", []string{"408 ", "within 100ms"}},
		{"chunked without end", "/v1/functions/sum", "Transfer-Encoding: chunked", "3\r\n1,2\r\n", []string{"408 ", "BODY_TIMEOUT"}},
		{"RPC never ends", pb.TaskService_Submit_FullMethodName, "Content-Type: application/json\r\nContent-Length: 100", "{", []string{"408 ", "within 100ms"}},
		{"RPC of 17 MiB", pb.TaskService_Submit_FullMethodName, "Content-Type: application/proto\r\nContent-Length: 17825792", strings.Repeat("x", 17<<20), []string{"413 ", "more than 16777216 bytes"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			conn, err := net.Dial("tcp", p.Listener.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			_ = conn.SetDeadline(time.Now().Add(testkit.Patience))
			sent := make(chan struct{})
			go func() { // the balancer may answer before it has read all
				defer close(sent)
				_, _ = io.WriteString(conn, "POST "+c.path+" HTTP/1.1\r\nHost: localhost\r\n"+c.head+"\r\n\r\n"+c.body)
			}()
			resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
			if err != nil {
				t.Fatal(err)
			}
			body, _ := io.ReadAll(resp.Body) // the connection may be reset behind it
			for _, want := range c.want {
				if got := resp.Status + " " + string(body); !strings.Contains(got, want) {
					t.Errorf("got %s, want %s", got, want)
				}
			}
			conn.Close()
			<-sent
		})
	}
	if got := p.do("POST", "/v1/functions/sum", "1,2"); got.body != "3" {
		t.Errorf("another connection: %d %s", got.code, got.body)
	}
	if held := p.border.bodies.held.Load(); held != 0 {
		t.Errorf("%d bytes of bodies are still counted", held)
	}
}

// TestBodies_ClientsLeaveWhileSending_OthersAreServed: the bytes of a body that is cut off
// must not count for ever.
func TestBodies_ClientsLeaveWhileSending_OthersAreServed(t *testing.T) {
	p := open(t, api.Options{}, Options{})
	for _, path := range []string{"/v1/functions/sum", pb.TaskService_Submit_FullMethodName} {
		conn, err := net.Dial("tcp", p.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		_, _ = io.WriteString(conn, "POST "+path+" HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 100\r\n\r\n{")
		testkit.Eventually(t, "the body is being received", func() bool { return p.border.bodies.held.Load() == 1 })
		conn.Close()
		testkit.Eventually(t, "the body is forgotten", func() bool { return p.border.bodies.held.Load() == 0 })
	}
}
