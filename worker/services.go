package worker

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"slices"

	"google.golang.org/grpc"

	"reparto/internal/wire/method"
)

// Services serves gRPC methods of all four kinds as a worker, without a port. It takes the place of a
// grpc.Server; clients keep their stubs and dial the balancer.
//
//	services := &worker.Services{}
//	pb.RegisterGreeterServer(services, &server{})
//	err := worker.Run(ctx, conn, services.Handlers())
//
// Deadlines, cancellation, metadata, headers, trailers and statuses work as with a server.
// The context has no peer. If the balancer identifies callers, the incoming metadata
// "reparto-principal" names the caller. An open stream holds one of Options.Slots, and a stop
// ends it as Options.DrainTimeout describes.
//
// If you register a health service, the worker calls its Check each second, without interceptors.
// The whole worker pauses while the status of "", or that of every service, is NOT_SERVING.
//
// Reparto repeats no call: if its worker is lost, the client gets UNAVAILABLE. It runs again
// instead if the method is unary, and its idempotency_level is IDEMPOTENT or NO_SIDE_EFFECTS.
//
// The zero value is ready to use. Its methods must not be called concurrently.
type Services struct {
	registered         map[string]service
	interceptors       []grpc.UnaryServerInterceptor
	streamInterceptors []grpc.StreamServerInterceptor
	hasStreamChoice    bool // StreamInterceptor was called
}

type service struct {
	desc *grpc.ServiceDesc
	impl any
}

// RegisterService implements grpc.ServiceRegistrar; generated code calls it. Handlers omits health,
// reflection and channelz, which the balancer serves itself. It panics if the service is
// already registered, or if impl does not implement it.
func (s *Services) RegisterService(desc *grpc.ServiceDesc, impl any) {
	if _, twice := s.registered[desc.ServiceName]; twice {
		panic(fmt.Sprintf("worker: service %s is registered twice", desc.ServiceName))
	}
	if impl != nil && !reflect.TypeOf(impl).Implements(reflect.TypeOf(desc.HandlerType).Elem()) {
		panic(fmt.Sprintf("worker: %T does not implement service %s", impl, desc.ServiceName))
	}
	if s.registered == nil {
		s.registered = map[string]service{}
	}
	s.registered[desc.ServiceName] = service{desc, impl}
}

// UnaryInterceptor adds interceptors to all unary methods, like grpc.ChainUnaryInterceptor: the
// first is the outermost. Call it before Handlers.
//
// An interceptor may check who calls, so Handlers then omits the streaming methods, unless you also
// call StreamInterceptor. That may have no argument.
func (s *Services) UnaryInterceptor(interceptors ...grpc.UnaryServerInterceptor) {
	s.interceptors = append(s.interceptors, interceptors...)
}

// StreamInterceptor adds interceptors to all streaming methods, like grpc.ChainStreamInterceptor:
// the first is the outermost. Call it before Handlers.
func (s *Services) StreamInterceptor(interceptors ...grpc.StreamServerInterceptor) {
	s.streamInterceptors, s.hasStreamChoice = append(s.streamInterceptors, interceptors...), true
}

// offersStreams is false if the streaming methods would bypass the only interceptors.
func (s *Services) offersStreams() bool { return len(s.interceptors) == 0 || s.hasStreamChoice }

// Handlers returns a handler for each unary method that is registered by now, under the
// name /package.Service/Method. The streaming methods of a service share one, under the name
// /package.Service/. Run also sends the descriptors of these services, for the balancer's
// reflection. A health service adds an entry that is no function; its name begins with _health/.
func (s *Services) Handlers() Handlers {
	h, intercept := Handlers{}, chain(s.interceptors)
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(s.registered)), method.Reserved)
	for _, name := range names {
		service := s.registered[name]
		for _, m := range service.desc.Methods {
			full := "/" + name + "/" + m.MethodName
			h[full] = (&unaryMethod{full, service.impl, m.Handler, intercept}).handle
		}
		if len(service.desc.Streams) > 0 && s.offersStreams() {
			h[method.Route(name)] = (&route{service, intercept, chainStreams(s.streamInterceptors)}).handle
		}
	}
	s.addHealthCheck(h, names)
	return h
}

// Unsupported returns the full names of the registered methods that Handlers omits, in order:
// those of services that belong to the balancer, and the streaming ones that UnaryInterceptor describes.
func (s *Services) Unsupported() (names []string) {
	for name, info := range s.GetServiceInfo() {
		for _, m := range info.Methods {
			isStreaming := m.IsClientStream || m.IsServerStream
			if method.Reserved(name) || isStreaming && !s.offersStreams() {
				names = append(names, "/"+name+"/"+m.Name)
			}
		}
	}
	slices.Sort(names)
	return names
}

// GetServiceInfo describes the registered services like the method of grpc.Server, so that
// code such as reflection.Register accepts Services.
func (s *Services) GetServiceInfo() map[string]grpc.ServiceInfo {
	all := make(map[string]grpc.ServiceInfo, len(s.registered))
	for name, service := range s.registered {
		info := grpc.ServiceInfo{Metadata: service.desc.Metadata}
		for _, m := range service.desc.Methods {
			info.Methods = append(info.Methods, grpc.MethodInfo{Name: m.MethodName})
		}
		for _, m := range service.desc.Streams {
			info.Methods = append(info.Methods, grpc.MethodInfo{Name: m.StreamName, IsClientStream: m.ClientStreams, IsServerStream: m.ServerStreams})
		}
		all[name] = info
	}
	return all
}

// Merge returns the handlers of all its arguments, which it does not change. If several have
// the same function, the last one applies, and Merge logs a warning to slog.Default().
func Merge(all ...Handlers) Handlers {
	merged := Handlers{}
	for _, h := range all {
		for _, function := range slices.Sorted(maps.Keys(h)) {
			if _, duplicate := merged[function]; duplicate {
				slog.Warn("worker.Merge got a duplicate handler, and uses the last: rename or remove one",
					"function", function)
			}
			merged[function] = h[function]
		}
	}
	return merged
}

// chain combines interceptors; it returns nil for none.
func chain(all []grpc.UnaryServerInterceptor) grpc.UnaryServerInterceptor {
	if len(all) == 0 {
		return nil
	}
	first, rest := all[0], chain(all[1:])
	if rest == nil {
		return first
	}
	return func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
		return first(ctx, req, info, func(ctx context.Context, req any) (any, error) { return rest(ctx, req, info, handler) })
	}
}

// chainStreams is like chain.
func chainStreams(all []grpc.StreamServerInterceptor) grpc.StreamServerInterceptor {
	if len(all) == 0 {
		return nil
	}
	first, rest := all[0], chainStreams(all[1:])
	if rest == nil {
		return first
	}
	return func(impl any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
		return first(impl, stream, info, func(impl any, stream grpc.ServerStream) error {
			return rest(impl, stream, info, handler)
		})
	}
}
