package httpport

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
)

// TestRPCs_ErrorWithDelay_HasRetryAfterBesideItsStatus covers errors of a handler, and refusals before it.
func TestRPCs_ErrorWithDelay_HasRetryAfterBesideItsStatus(t *testing.T) {
	p := open(t, api.Options{}, Options{})
	busy, err := status.New(codes.Unavailable, "busy").WithDetails(&errdetails.RetryInfo{RetryDelay: durationpb.New(time.Second)})
	if err != nil {
		t.Fatal(err)
	}
	refusing := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p.border.refuse(w, r, busy.Err())
	}))
	refusing.Config.Protocols = p.Config.Protocols
	refusing.Start()
	defer refusing.Close()
	h2 := &http.Transport{Protocols: new(http.Protocols)}
	h2.Protocols.SetUnencryptedHTTP2(true)
	defer h2.CloseIdleConnections()
	unary := connect.Spec{Procedure: pb.TaskService_Submit_FullMethodName}
	stream := connect.Spec{Procedure: pb.TaskService_StreamCall_FullMethodName, StreamType: connect.StreamTypeServer}
	for _, c := range []struct {
		name     string
		spec     connect.Spec
		protocol connecthttp.Option
		in       func(*connect.CallInfo) *connect.Header
	}{
		{"Connect", unary, connecthttp.WithProtoJSON(), (*connect.CallInfo).ResponseHeader},
		{"Connect stream", stream, connecthttp.WithProtoJSON(), (*connect.CallInfo).ResponseTrailer},
		{"gRPC", unary, connecthttp.WithGRPC(), (*connect.CallInfo).ResponseTrailer},
		{"gRPC-Web", unary, connecthttp.WithGRPCWeb(), (*connect.CallInfo).ResponseTrailer},
	} {
		for source, url := range map[string]string{"handler": p.URL, "refusal": refusing.URL} {
			t.Run(c.name+"/"+source, func(t *testing.T) {
				client := connect.NewClient(connecthttp.NewTransport(&http.Client{Transport: h2}, url, c.protocol))
				ctx, call := connect.NewClientContext(t.Context())
				err := client.CallUnary(ctx, c.spec, &pb.SubmitRequest{Function: "nobodys", FailFast: true}, &pb.SubmitResponse{})
				if _, retry := detailsOf(err); connect.CodeOf(err) != connect.CodeUnavailable || retry == nil {
					t.Errorf("%v with %v, want UNAVAILABLE with a delay", err, retry)
				}
				if got := c.in(call).Values("Retry-After"); len(got) != 1 {
					t.Errorf("Retry-After is %q, want one value", got)
				}
			})
		}
	}
}

func TestRPCs_JSON_NamesTheCharsetIfTheRequestDoes(t *testing.T) {
	p := open(t, api.Options{}, Options{})
	for _, sent := range []string{"application/json", "application/json; charset=UTF-8"} {
		got := p.do("POST", pb.TaskService_ListTasks_FullMethodName, "{}", "Content-Type: "+sent)
		if contentType := got.header.Get("Content-Type"); got.code != 200 || contentType != strings.ToLower(sent) {
			t.Errorf("%s: %d with %s", sent, got.code, contentType)
		}
	}
}

func TestRPCs_EmptyTimeoutOrUpgrade_IsIgnored(t *testing.T) {
	p := open(t, api.Options{}, Options{})
	for _, headers := range [][]string{{"Connect-Timeout-Ms: "}, {"Connection: upgrade", "Upgrade: websocket"}} {
		got := p.do("GET", pb.TaskService_ListTasks_FullMethodName+"?encoding=json&message=%7B%7D", "", headers...)
		if got.code != 200 {
			t.Errorf("%q: %d %s", headers, got.code, got.body)
		}
	}
}
