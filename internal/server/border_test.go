package server

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/api/auth"
	"reparto/internal/test/testkit"
)

// httpBorder serves the unary calls as JSON over HTTP: POST
// /reparto.v1.TaskService/Submit.
func httpBorder(s *api.Services) http.Handler {
	mux := http.NewServeMux()
	for _, service := range []grpc.ServiceDesc{pb.TaskService_ServiceDesc, pb.AdminService_ServiceDesc} {
		for _, m := range service.Methods {
			method := "/" + service.ServiceName + "/" + m.MethodName
			mux.HandleFunc("POST "+method, func(w http.ResponseWriter, r *http.Request) {
				from := net.TCPAddrFromAddrPort(netip.MustParseAddrPort(r.RemoteAddr))
				ctx := peer.NewContext(r.Context(), &peer.Peer{Addr: from})
				shown := auth.Credentials{Token: strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")}
				resp, err := s.Call(ctx, method, shown, func(ctx context.Context) (any, error) {
					return m.Handler(s, ctx, func(req any) error {
						body, err := io.ReadAll(r.Body)
						if err != nil {
							return err
						}
						return protojson.Unmarshal(body, req.(proto.Message))
					}, nil)
				})
				if err != nil {
					w.WriteHeader(http.StatusBadRequest)
					resp = status.Convert(err).Proto()
				}
				body, _ := protojson.Marshal(resp.(proto.Message))
				_, _ = w.Write(body)
			})
		}
	}
	return mux
}

// httpConn sends the calls of generated clients to an httpBorder.
type httpConn struct{ url string }

func (c httpConn) Invoke(ctx context.Context, method string, args, reply any, _ ...grpc.CallOption) error {
	body, err := protojson.Marshal(args.(proto.Message))
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.url+method, strings.NewReader(string(body)))
	if err != nil {
		return err
	}
	if shown, ok := metadata.FromOutgoingContext(ctx); ok {
		req.Header["Authorization"] = shown.Get("authorization")
	}
	resp, err := http.DefaultTransport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if body, err = io.ReadAll(resp.Body); err != nil {
		return err
	}
	if resp.StatusCode == http.StatusOK {
		return protojson.Unmarshal(body, reply.(proto.Message))
	}
	var refused spb.Status
	if err := protojson.Unmarshal(body, &refused); err != nil {
		return fmt.Errorf("%s: %s", resp.Status, body)
	}
	return status.ErrorProto(&refused)
}

func (httpConn) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, fmt.Errorf("no streams over HTTP")
}

// TestAnotherBorder_EveryUnaryCall_IsAdmittedAsOverGRPC makes the calls of the access
// table through a border that uses only api.Services. It expects the same results as over
// gRPC, which TestAccess_EachCall_MatchesDocumentation compares with the documentation.
func TestAnotherBorder_EveryUnaryCall_IsAdmittedAsOverGRPC(t *testing.T) {
	w := newTown(t, textBoth)
	w.steady()
	server := httptest.NewServer(httpBorder(w.s.services))
	defer server.Close()
	defer http.DefaultTransport.(*http.Transport).CloseIdleConnections()
	web := *w
	web.conn = httpConn{server.URL}
	compared := 0
	for _, k := range kinds {
		ctx, cancel := context.WithTimeout(w.as(k.name), testkit.Patience/2)
		want, got := w.calls(w.theirs()), web.calls(web.theirs())
		for i, r := range want {
			if !isUnary(r.name) {
				continue
			}
			compared++
			if want, got := cell(r.call(ctx)), cell(got[i].call(ctx)); got != want {
				t.Errorf("%s as %s: %s over HTTP, %s over gRPC", r.name, k.name, got, want)
			}
		}
		cancel()
	}
	if least := (len(pb.TaskService_ServiceDesc.Methods) + len(pb.AdminService_ServiceDesc.Methods)) * len(kinds); compared < least {
		t.Errorf("%d answers were compared, want %d", compared, least)
	}
}

// isUnary reports whether a row of the table is one of the project's unary calls.
func isUnary(row string) bool {
	return (strings.HasPrefix(row, "TaskService.") || strings.HasPrefix(row, "AdminService.")) &&
		!strings.HasSuffix(row, "Stream") && row != "TaskService.WatchTasks" && row != "TaskService.ReadOutput" &&
		row != "TaskService.StreamCall"
}
