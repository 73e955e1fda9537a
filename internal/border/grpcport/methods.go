package grpcport

import (
	"context"
	"io"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	_ "google.golang.org/grpc/encoding/gzip" // the clients of a service may compress
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/wire"
	"reparto/internal/wire/method"
)

// divertMethods passes calls to unknown methods to serve. gRPC treats them as streams, but
// the other interceptors of streams must not: they are limited, counted and drained as unary
// calls.
func divertMethods(serve grpc.StreamHandler) grpc.StreamServerInterceptor {
	return func(service any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, next grpc.StreamHandler) error {
		if service == nil {
			return serve(nil, stream)
		}
		return next(service, stream)
	}
}

// methodHandler returns the handler of calls to the methods of workers. They pass the given
// interceptors and the admission as api.AnyMethod, with their stream as the request.
func (s *Server) methodHandler(interceptors []grpc.UnaryServerInterceptor) grpc.StreamHandler {
	info := &grpc.UnaryServerInfo{FullMethod: api.AnyMethod}
	handle := func(ctx context.Context, stream any) (any, error) {
		return s.callMethod(ctx, stream.(grpc.ServerStream))
	}
	for _, intercept := range slices.Backward(append(slices.Clip(interceptors), s.admitUnary)) {
		next := handle
		handle = func(ctx context.Context, stream any) (any, error) { return intercept(ctx, stream, info, next) }
	}
	return func(_ any, stream grpc.ServerStream) error {
		name, _ := grpc.Method(stream.Context())
		if name == api.ALBHealthCheck {
			return s.albHealth()
		}
		if _, ok := method.Service(name); !ok {
			return api.UnknownMethod(name)
		}
		resp, err := handle(stream.Context(), stream)
		if err != nil || resp == (*wire.Raw)(nil) {
			return err
		}
		return stream.SendMsg(resp)
	}
}

// albHealth answers api.ALBHealthCheck: healthy until the server turns unready.
func (s *Server) albHealth() error {
	if s.IsUnready() {
		return api.Refuse(dispatch.ErrDraining)
	}
	return api.UnknownMethod(api.ALBHealthCheck)
}

// callMethod reads the request of an admitted call, and returns its response. That is nil for a relayed call,
// which has sent its messages.
func (s *Server) callMethod(ctx context.Context, stream grpc.ServerStream) (*wire.Raw, error) {
	var c api.MethodCall
	c.Method, _ = grpc.Method(ctx)
	if err := s.services.CheckMethod(ctx, c.Method); err != nil {
		return nil, err
	}
	if s.services.IsRelayed(c.Method) {
		return nil, s.relayMethod(ctx, c.Method, stream)
	}
	if err := receiveOne(stream, (*wire.Raw)(&c.Request)); err != nil {
		return nil, err
	}
	c.Metadata, _ = metadata.FromIncomingContext(ctx)
	err := s.services.CallMethod(ctx, &c)
	_ = stream.SetHeader(c.Header) // fails if the call has ended
	stream.SetTrailer(c.Trailer)
	return (*wire.Raw)(&c.Response), err
}

// limitsFor returns the limits for a worker that offers these functions.
func (s *workService) limitsFor(functions []string) *pb.WorkerLimits {
	if !method.HasUnary(functions) {
		return s.ack.Limits
	}
	limits := proto.CloneOf(s.ack.Limits)
	limits.MaxPayloadBytes = int64(task.MaxMethodMessage(int(limits.MaxPayloadBytes)))
	return limits
}

// receiveOne reads a message and the end of the input.
func receiveOne(stream grpc.ServerStream, m *wire.Raw) error {
	err := stream.RecvMsg(m)
	if err == nil {
		if err = stream.RecvMsg(m); err == io.EOF {
			return nil
		}
	}
	if err == nil || err == io.EOF {
		return api.NewRefusal(codes.Unimplemented, reason.NotUnary,
			"a worker offers this method as a unary one: send exactly one message")
	}
	return err
}
