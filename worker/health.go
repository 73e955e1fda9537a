package worker

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"time"

	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/protobuf/proto"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/forward"
	"reparto/internal/wire/loop"
	"reparto/internal/wire/method"
	"reparto/worker/internal/failure"
)

const (
	// healthPrefix begins the name of an entry of Handlers that is no function, but the health check of a Services.
	// The check is an entry so that it survives Merge and copies. Its result is notServing or nil.
	healthPrefix = "_health/"
	notServing   = "NOT_SERVING"

	healthInterval = time.Second
	healthTimeout  = 5 * time.Second
)

func isHealthCheck(name string) bool { return strings.HasPrefix(name, healthPrefix) }

// addHealthCheck adds the check for some services, if a health service is registered.
func (s *Services) addHealthCheck(h Handlers, services []string) {
	health, found := s.registered[healthpb.Health_ServiceDesc.ServiceName]
	if !found || len(services) == 0 {
		return
	}
	for _, m := range health.desc.Methods {
		if m.MethodName == "Check" {
			check := &unaryMethod{name: healthpb.Health_Check_FullMethodName, impl: health.impl, call: m.Handler}
			h[healthPrefix+services[0]] = healthCheck{check, services}.handle
		}
	}
}

// healthCheck asks the health service of a Services.
type healthCheck struct {
	check    *unaryMethod
	services []string
}

// handle returns notServing if that is the status of the whole server, or of each of its services.
func (c healthCheck) handle(ctx context.Context, _ Task) ([]byte, error) {
	mayServe := func(service string) bool {
		request, _ := proto.Marshal(&healthpb.HealthCheckRequest{Service: service})
		encoded, _ := c.check.handle(ctx, Task{Payload: request}) // an error leaves the status unknown
		var resp healthpb.HealthCheckResponse
		_ = proto.Unmarshal(encoded, &resp)
		return resp.GetStatus() != healthpb.HealthCheckResponse_NOT_SERVING
	}
	if mayServe("") && slices.ContainsFunc(c.services, mayServe) {
		return nil, nil
	}
	return []byte(notServing), nil
}

// healthWatch pauses a worker while one of its health checks says notServing.
type healthWatch struct {
	checks    []Handler
	log       *slog.Logger
	readiness forward.Readiness
}

// newHealthWatch returns nil if the handlers have no health check.
func newHealthWatch(h Handlers, log *slog.Logger) *healthWatch {
	w := &healthWatch{log: log}
	for name, check := range h {
		if isHealthCheck(name) {
			w.checks = append(w.checks, check)
		}
	}
	if w.checks == nil {
		return nil
	}
	return w
}

// run repeats update until ctx ends.
func (w *healthWatch) run(ctx context.Context) {
	for loop.Sleep(ctx, healthInterval) {
		w.update(ctx)
	}
}

// update runs the checks, and applies their verdict.
func (w *healthWatch) update(ctx context.Context) {
	checking, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	isDown := slices.ContainsFunc(w.checks, func(check Handler) bool { return w.saysNotServing(checking, check) })
	isLate := checking.Err() != nil && !isDown // the last verdict stays
	switch {
	case isLate || !w.readiness.SetPaused(isDown):
	case isDown:
		w.log.Warn("the health service says NOT_SERVING, so the worker takes no tasks")
	default:
		w.log.Info("the worker is healthy, and takes tasks again")
	}
}

func (w *healthWatch) saysNotServing(ctx context.Context, check Handler) bool {
	defer func() {
		if value := recover(); value != nil {
			w.log.Error("the health service panicked", "panic", (&PanicError{Value: value}).Error())
		}
	}()
	verdict, _ := check(ctx, Task{})
	return string(verdict) == notServing
}

// refusalWhilePaused returns the failure that gives back the call of a gRPC method, which was on its way when the
// worker paused. It returns nil if the job may run.
func (p *pool) refusalWhilePaused(j *job) *pb.Failure {
	if paused, _ := p.readiness.Paused(); !paused {
		return nil
	}
	if _, isOfService := method.ServiceOf(j.function); !isOfService {
		return nil
	}
	const why = "the server is not ready"
	if j.enqueued != 0 {
		return givenBack(why)
	}
	return failure.New(string(reason.NotBegun), why)
}
