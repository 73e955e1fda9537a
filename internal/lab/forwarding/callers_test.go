package forwarding

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/server"
)

func sayCaller(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.Header["X-Forwarded-For"]) }

func TestForwardedFor_IncomingOne_CountsOnlyFromANamedProxy(t *testing.T) {
	for proxies, cases := range map[string]map[string]string{
		"":                 {"": "[127.0.0.1]", "203.0.113.7": "[127.0.0.1]"},
		"unix 10.0.0.0/24": {"203.0.113.7": "[127.0.0.1]"},
		"127.0.0.1 10.0.0.0/24": {
			"": "[127.0.0.1]", "203.0.113.7": "[203.0.113.7]", "1.1.1.1, 203.0.113.7:80,10.0.0.9": "[203.0.113.7]",
			"1.1.1.1|2001:db8::1": "[2001:db8::1]", "10.0.0.8, 10.0.0.9": "[10.0.0.8]", "1.1.1.1, unknown": "[]",
		},
	} {
		b := startBalancer(t, server.Options{HTTP: server.HTTP{Proxies: strings.Fields(proxies)}})
		b.serve(sayCaller)
		for sent, want := range cases {
			var headers []string
			for line := range strings.FieldsFuncSeq(sent, func(c rune) bool { return c == '|' }) {
				headers = append(headers, "X-Forwarded-For: "+line)
			}
			if got := b.do("GET", "/http/llm/a", "", headers...); got.body != want {
				t.Errorf("with the proxies %q, %q becomes %q; want %q", proxies, sent, got.body, want)
			}
		}
	}
}

func TestProxies_NameOfAHost_IsRefused(t *testing.T) {
	_, err := server.Listen(server.Options{
		Address: "127.0.0.1:0", Store: "memory:", HTTP: server.HTTP{Address: "127.0.0.1:0", Proxies: []string{"nginx"}},
	})
	if err == nil || !strings.Contains(err.Error(), `--http-proxies: "nginx" is no address`) {
		t.Error(err)
	}
}

func TestStreamCall_WithMetadataOfARequest_ForgesNoAddressAndNoSocket(t *testing.T) {
	b := startBalancer(t, server.Options{})
	b.serve(sayCaller)
	call := func(key, value string) (text string, err error) {
		metadata := map[string]string{"http:method": "GET", "http:path": "/a", key: value}
		stream, err := pb.NewTaskServiceClient(b.conn).StreamCall(t.Context(), &pb.SubmitRequest{Function: "/http/llm", Metadata: metadata})
		for resp := new(pb.StreamCallResponse); err == nil && resp.GetOutcome() == nil; {
			resp, err = stream.Recv()
			for _, piece := range resp.GetPieces() {
				text += string(piece.GetData())
			}
		}
		return text, err
	}
	if got, err := call("http:caller", "203.0.113.7"); err != nil || !strings.HasSuffix(got, "[127.0.0.1]") {
		t.Errorf("got %q, %v", got, err)
	}
	if _, err := call("http:websocket", "1"); status.Code(err) != codes.InvalidArgument {
		t.Errorf("a handshake gets %v", err)
	}
}

func TestOptions_UnlessItIsAPreflight_ReachesTheServer(t *testing.T) {
	const app = "Origin: https://app.test"
	b := startBalancer(t, server.Options{HTTP: server.HTTP{Origins: []string{"https://app.test"}}})
	b.serve(echo)
	b.do("OPTIONS", "/http/llm", "").want(t, 200, "OPTIONS")
	b.do("OPTIONS", "/http/llm/a", "", app).want(t, 200, "OPTIONS")
	b.do("OPTIONS", "/http/llm/a", "", "Origin: https://other.test").want(t, 403, "ORIGIN_NOT_ALLOWED")
	preflight := b.do("OPTIONS", "/http/llm/a", "", app, "Access-Control-Request-Method: OPTIONS")
	if preflight.status != 204 || preflight.header.Get("Access-Control-Allow-Credentials") != "true" {
		t.Errorf("a preflight gets %v", preflight)
	}
}
