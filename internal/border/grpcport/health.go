package grpcport

import (
	"context"
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/protobuf/proto"

	"reparto/internal/api"
	"reparto/internal/core/task"
	"reparto/internal/wire/method"
)

// maxServiceName is the maximum length of a requested service name, in bytes.
const maxServiceName = 256

// healthService adds the services of workers to the balancer's own. It limits the service
// names of requests: callers are not identified, and a Watch keeps its name in memory until it ends.
type healthService struct {
	*health.Server
	services *api.Services
	backend  api.Methods
	unready  <-chan struct{}
}

// RegisterHealth makes another gRPC server answer health checks for the balancer's own services, and nothing else.
func (s *Server) RegisterHealth(other grpc.ServiceRegistrar) {
	healthpb.RegisterHealthServer(other, s.health)
}

// ofWorkers returns the status of a service that is not the balancer's own.
func (h healthService) ofWorkers(service string) healthpb.HealthCheckResponse_ServingStatus {
	m, known := h.services.FindMethod(service)
	if !known {
		return healthpb.HealthCheckResponse_SERVICE_UNKNOWN
	}
	if m.Offered && !isClosed(h.unready) {
		return healthpb.HealthCheckResponse_SERVING
	}
	return healthpb.HealthCheckResponse_NOT_SERVING
}

func (h healthService) Check(ctx context.Context, r *healthpb.HealthCheckRequest) (*healthpb.HealthCheckResponse, error) {
	if err := task.CheckText("service", r.GetService(), maxServiceName); err != nil {
		return nil, api.Refuse(err)
	}
	if s := h.ofWorkers(r.GetService()); s != healthpb.HealthCheckResponse_SERVICE_UNKNOWN {
		return &healthpb.HealthCheckResponse{Status: s}, nil
	}
	return h.Server.Check(ctx, r)
}

func (h healthService) Watch(r *healthpb.HealthCheckRequest, stream healthpb.Health_WatchServer) error {
	if err := task.CheckText("service", r.GetService(), maxServiceName); err != nil {
		return api.Refuse(err)
	}
	if size := proto.Size(r); size > 2*maxServiceName { // unknown fields would stay in memory too
		return api.InvalidBody("body", fmt.Sprintf("has %d bytes; at most %d are allowed", size, 2*maxServiceName))
	}
	if r.GetService() == "" || method.Reserved(r.GetService()) {
		return h.Server.Watch(r, stream)
	}
	sent, unready := healthpb.HealthCheckResponse_UNKNOWN, h.unready
	for {
		changed := h.backend.MethodsChanged()
		if s := h.ofWorkers(r.GetService()); s != sent {
			sent = s
			if err := stream.Send(&healthpb.HealthCheckResponse{Status: s}); err != nil {
				return err
			}
		}
		select {
		case <-changed:
		case <-unready:
			unready = nil
		case <-stream.Context().Done():
			return stream.Context().Err()
		}
	}
}
