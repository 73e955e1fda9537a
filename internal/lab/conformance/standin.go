package conformance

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
	"reparto/internal/wire/feature"
)

// These are the parts of the exam's balancer that no row scripts.

// cuttableListener reports its connections, so that a row can cut them. While Down is set, it closes new
// ones at once.
type cuttableListener struct {
	net.Listener
	Down     *atomic.Bool
	OnAccept func(net.Conn)
	OnReject func()
}

// Accept implements net.Listener.
func (l cuttableListener) Accept() (net.Conn, error) {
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

// servingHealth answers every check with SERVING, as a proxy does that has another balancer.
type servingHealth struct {
	healthpb.UnimplementedHealthServer
	OnCheck func()
}

// Check calls OnCheck and answers.
func (h servingHealth) Check(context.Context, *healthpb.HealthCheckRequest) (*healthpb.HealthCheckResponse, error) {
	h.OnCheck()
	return &healthpb.HealthCheckResponse{Status: healthpb.HealthCheckResponse_SERVING}, nil
}

// oldFeatures are the names that a balancer of the last release announces.
var oldFeatures = feature.Announced(feature.Number - 1)

// features returns what the balancer announces. Any goroutine may call it.
func (b *balancer) features() []string {
	if b.old.Load() {
		return oldFeatures
	}
	return feature.Announced(feature.Number)
}

// featureAdmin is an AdminService that has only GetServerInfo and UpdateFunctionLimits.
type featureAdmin struct {
	pb.UnimplementedAdminServiceServer
	x *scene
}

// GetServerInfo announces the features.
func (a featureAdmin) GetServerInfo(context.Context, *pb.GetServerInfoRequest) (*pb.GetServerInfoResponse, error) {
	x := a.x
	info := &pb.GetServerInfoResponse{Features: x.balancer.features()}
	x.post(func() {
		x.note("sdk", "asks for the features")
		x.balancer.infos++
	})
	return info, nil
}

// blobSignature has the headers that signedBlobServer demands.
var blobSignature = map[string]string{"X-Signature": "signed"}

// signedBlobServer returns a server that passes signed requests to serve.
func signedBlobServer(serve http.HandlerFunc) *http.Server {
	return &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Signature") != blobSignature["X-Signature"] {
			http.Error(w, "the signed headers are missing", http.StatusForbidden)
			return
		}
		serve(w, r)
	})}
}

// authorizationOf returns that header of a call.
func authorizationOf(ctx context.Context) string {
	return strings.Join(metadata.ValueFromIncomingContext(ctx, "authorization"), ",")
}
