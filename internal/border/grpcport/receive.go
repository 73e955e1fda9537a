package grpcport

import (
	"context"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"reparto/internal/api"
	"reparto/internal/wire"
)

// registrar registers services whose unary requests are read after the interceptors have
// admitted the call. The generated handlers read and decode them first.
type registrar struct {
	*grpc.Server
	events *lifecycle
}

// RegisterService implements grpc.ServiceRegistrar.
func (r registrar) RegisterService(generated *grpc.ServiceDesc, service any) {
	desc := *generated
	desc.Methods = slices.Clone(desc.Methods)
	for i, m := range generated.Methods {
		info := &grpc.UnaryServerInfo{Server: service, FullMethod: "/" + desc.ServiceName + "/" + m.MethodName}
		handle := func(ctx context.Context, recv any) (any, error) {
			decode := func(request any) error {
				err := receive(recv.(func(any) error), new(wire.Request), request)
				if err == nil {
					r.events.preventRepeat(ctx, request)
				}
				return err
			}
			return m.Handler(service, ctx, decode, nil)
		}
		desc.Methods[i].Handler = func(_ any, ctx context.Context, recv func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
			return intercept(ctx, recv, info, handle)
		}
	}
	r.Server.RegisterService(&desc, service)
}

// receive reads a message with recv, unless it has too many entries.
func receive(recv func(any) error, r *wire.Request, to any) error {
	r.Message = to.(proto.Message)
	err := recv(r)
	if r.Message = nil; err != nil { // an idle stream holds no message
		return err
	}
	return api.Undecoded(r.Excess)
}

// admittedStream is a stream with the context of its caller, and with a limit on the entries of
// its messages.
type admittedStream struct {
	grpc.ServerStream
	ctx     context.Context
	request wire.Request
}

func (s *admittedStream) Context() context.Context { return s.ctx }

func (s *admittedStream) RecvMsg(to any) error {
	return receive(s.ServerStream.RecvMsg, &s.request, to)
}
