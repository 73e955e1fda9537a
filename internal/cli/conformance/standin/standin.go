// Package standin has the parts of the exam's balancer that no row scripts: its listener, health
// and features, and its blob store.
package standin

import (
	"context"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"

	pb "reparto/gen/reparto/v1"
)

// Listener reports its connections, so that a row can cut them. While Down is set, it closes new
// ones at once.
type Listener struct {
	net.Listener
	Down     *atomic.Bool
	OnAccept func(net.Conn)
	OnReject func()
}

// Accept implements net.Listener.
func (l Listener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if !l.Down.Load() {
			l.OnAccept(c)
			return c, nil
		}
		_ = c.Close() // it was never used
		l.OnReject()
	}
}

// Health answers every check with SERVING, as a proxy does that has another balancer.
type Health struct {
	healthpb.UnimplementedHealthServer
	OnCheck func()
}

// Check calls OnCheck and answers.
func (h Health) Check(context.Context, *healthpb.HealthCheckRequest) (*healthpb.HealthCheckResponse, error) {
	h.OnCheck()
	return &healthpb.HealthCheckResponse{Status: healthpb.HealthCheckResponse_SERVING}, nil
}

// Admin is the AdminService of a balancer with features.
type Admin struct {
	pb.UnimplementedAdminServiceServer
	Features []string
}

// GetServerInfo announces the features.
func (a Admin) GetServerInfo(context.Context, *pb.GetServerInfoRequest) (*pb.GetServerInfoResponse, error) {
	return &pb.GetServerInfoResponse{Features: a.Features}, nil
}

// Signature has the headers that BlobStore demands.
var Signature = map[string]string{"X-Signature": "signed"}

// BlobStore returns a server that passes signed requests to serve.
func BlobStore(serve http.HandlerFunc) *http.Server {
	return &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Signature") != Signature["X-Signature"] {
			http.Error(w, "the signed headers are missing", http.StatusForbidden)
			return
		}
		serve(w, r)
	})}
}

// Authorization returns that header of a call.
func Authorization(ctx context.Context) string {
	return strings.Join(metadata.ValueFromIncomingContext(ctx, "authorization"), ",")
}
