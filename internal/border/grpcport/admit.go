package grpcport

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"reparto/internal/api"
	"reparto/internal/api/admission"
	"reparto/internal/api/auth"
)

// shown returns the credentials of a call: its bearer token and client certificate.
func shown(ctx context.Context) (c auth.Credentials) {
	own := metadata.ValueFromIncomingContext(ctx, auth.Header)
	c.Token = auth.TokenOf(own, metadata.ValueFromIncomingContext(ctx, "authorization"))
	if p, ok := peer.FromContext(ctx); ok {
		if info, secure := p.AuthInfo.(credentials.TLSInfo); secure && len(info.State.VerifiedChains) > 0 {
			c.Certificate = info.State.VerifiedChains[0][0]
		}
	}
	return c
}

// admitUnary and admitStream are the interceptors that check rights and limits.
func (s *Server) admitUnary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	conn := admission.ConnectionOf(ctx)
	conn.BeginRequest()
	defer conn.EndRequest()
	if s.services.Open() { // avoids the cost of a closure
		resp, err := handler(ctx, req)
		return resp, s.services.Refusals.Call(ctx, err)
	}
	return s.services.Call(ctx, info.FullMethod, shown(ctx), func(ctx context.Context) (any, error) { return handler(ctx, req) })
}

func (s *Server) admitStream(service any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	conn := admission.ConnectionOf(stream.Context())
	conn.BeginRequest()
	defer conn.EndRequest()
	ctx, caller, err := s.services.Admit(stream.Context(), info.FullMethod, shown(stream.Context()), true)
	if err != nil {
		return s.services.Refusals.Call(ctx, err)
	}
	defer caller.Leave()
	held, err := s.services.HoldStream(ctx, info.FullMethod)
	if err != nil {
		return s.services.Refusals.Call(ctx, err)
	}
	defer held.Release()
	stream = &admittedStream{ServerStream: stream, ctx: ctx}
	if caller.Ended() == nil {
		return s.services.Refusals.Call(ctx, handler(service, stream))
	}
	// The handler runs in a goroutine of its own, so that the stream can be ended while
	// the handler waits for its peer: returning from here unblocks it, and lifecycle
	// waits for it.
	ended := make(chan error, 1)
	s.events.run(ctx, ended, func() error { return handler(service, stream) })
	select {
	case err = <-ended:
	case <-caller.Ended():
	}
	if lost := caller.Err(); lost != nil {
		err = api.Refuse(lost)
	}
	return s.services.Refusals.Call(ctx, err)
}
