package httpport

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "reparto/gen/reparto/v1"
)

// As returns a connection for generated clients whose calls are made by a Caller. It needs
// no Close. Requests must not be modified after a call, nor responses ever.
func (f *Front) As(c Caller) grpc.ClientConnInterface { return conn{f, c} }

type conn struct {
	front  *Front
	caller Caller
}

// Invoke implements grpc.ClientConnInterface. Call options have no effect.
func (c conn) Invoke(ctx context.Context, method string, args, reply any, _ ...grpc.CallOption) error {
	resp, err := c.front.call(ctx, c.caller, method, args.(proto.Message))
	if err != nil {
		return status.Convert(err).Err()
	}
	to := reply.(proto.Message).ProtoReflect()
	resp.ProtoReflect().Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		to.Set(f, v)
		return true
	})
	return nil
}

// ReadOutput is Front.ReadOutput for the connection's caller.
func (c conn) ReadOutput(ctx context.Context, req *pb.ReadOutputRequest, send func(*pb.ReadOutputResponse) error) error {
	return c.front.ReadOutput(ctx, c.caller, req, send)
}

// NewStream implements grpc.ClientConnInterface. It fails: use Front.Watch for WatchTasks.
func (c conn) NewStream(_ context.Context, _ *grpc.StreamDesc, method string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, status.Errorf(codes.Unimplemented, "%s can't be called here: use gRPC", method)
}
