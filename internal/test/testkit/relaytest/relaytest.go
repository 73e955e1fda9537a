// Package relaytest has a gRPC service with methods that stream, and its client, for tests of relayed calls.
package relaytest

import (
	"context"
	"errors"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"reparto/worker"
)

// The route and the methods of the service.
const (
	Route = "/test.Relay/"
	// Echo returns each message.
	Echo = Route + "Echo"
	// Flood returns the first message again and again.
	Flood = Route + "Flood"
	// Own is served by the argument of Handlers.
	Own = Route + "Own"
	// Unary returns its request. It has a function of its own, so it is not relayed.
	Unary = Route + "Unary"
)

// Handlers returns the handlers of the service. own may be nil.
func Handlers(own func(Stream) error) worker.Handlers {
	desc := &grpc.ServiceDesc{ServiceName: "test.Relay", HandlerType: (*any)(nil)}
	desc.Methods = []grpc.MethodDesc{{MethodName: "Unary", Handler: unary}}
	for name, serve := range map[string]func(Stream) error{"Echo": echo, "Flood": flood, "Own": own} {
		desc.Streams = append(desc.Streams, grpc.StreamDesc{
			StreamName: name, ClientStreams: true, ServerStreams: true,
			Handler: func(_ any, s grpc.ServerStream) error { return serve(Stream{s}) },
		})
	}
	var services worker.Services
	services.RegisterService(desc, struct{}{})
	return services.Handlers()
}

func unary(_ any, _ context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
	m := new(wrapperspb.BytesValue)
	return m, decode(m)
}

func echo(s Stream) error {
	for {
		data, err := s.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = s.Send(data)
		}
		if err != nil {
			return err
		}
	}
}

func flood(s Stream) error {
	data, err := s.Recv()
	for err == nil {
		err = s.Send(data)
	}
	return err
}

// Stream is the service's end of a call.
type Stream struct{ grpc.ServerStream }

// Send sends a message with these bytes.
func (s Stream) Send(data []byte) error { return s.SendMsg(wrapperspb.Bytes(data)) }

// Recv returns the bytes of the next message.
func (s Stream) Recv() ([]byte, error) { return receive(s.RecvMsg) }

// Call is the caller's end of a call.
type Call struct{ grpc.ClientStream }

// Begin begins a call, which ends with ctx.
func Begin(ctx context.Context, conn grpc.ClientConnInterface, method string) (Call, error) {
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method)
	return Call{stream}, err
}

// Send sends a message with these bytes. If it fails, Recv returns the reason.
func (c Call) Send(data []byte) error { return c.SendMsg(wrapperspb.Bytes(data)) }

// Recv returns the bytes of the next message.
func (c Call) Recv() ([]byte, error) { return receive(c.RecvMsg) }

// Exchange sends a message, and returns the next one.
func (c Call) Exchange(data []byte) ([]byte, error) {
	_ = c.Send(data) // Recv returns the reason
	return c.Recv()
}

// End drops all further messages, and returns the call's status.
func (c Call) End() error {
	for {
		_, err := c.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// Invoke makes a unary call.
func Invoke(ctx context.Context, conn grpc.ClientConnInterface, method string, data []byte) ([]byte, error) {
	return receive(func(m any) error { return conn.Invoke(ctx, method, wrapperspb.Bytes(data), m) })
}

// Largest returns the bytes for a message of exactly 4 MiB, which is gRPC's default limit.
func Largest() []byte {
	const tagAndLength = 5
	return make([]byte, 4<<20-tagAndLength)
}

func receive(recv func(any) error) ([]byte, error) {
	var m wrapperspb.BytesValue
	err := recv(&m)
	return m.GetValue(), err
}
