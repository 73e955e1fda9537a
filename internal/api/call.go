package api

import (
	"context"
	"errors"
	"strings"

	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/admission"
	"reparto/internal/api/auth"
)

// lasting are the methods that count as calls, and may take minutes.
var lasting = map[string]bool{
	AnyMethod: true,

	pb.TaskService_StreamCall_FullMethodName: true,

	pb.TaskService_Submit_FullMethodName: true, pb.TaskService_RunTask_FullMethodName: true, pb.TaskService_WaitTask_FullMethodName: true,
}

// public reports whether a method needs no credentials: load balancers and orchestrators
// check the health anonymously.
func public(method string) bool { return strings.HasPrefix(method, "/grpc.health.v1.Health/") }

// Admit admits a call to a method, given by its full gRPC name. The caller's address is
// taken from the context's peer.Peer. After success, call caller.Leave when the call
// ends.
func (s *Services) Admit(ctx context.Context, method string, credentials auth.Credentials, stream bool) (context.Context, *admission.Caller, error) {
	ctx, caller, err := s.admission.Admit(ctx, admission.Request{
		Credentials: credentials, Remote: remote(ctx), Right: rightTo()[method], Public: public(method),
		// These only replace unary calls, so they must not displace other streams.
		Stream:  stream && method != pb.TaskService_EnqueueStream_FullMethodName && method != pb.TaskService_StreamCall_FullMethodName,
		Lasting: stream || lasting[method],
	})
	if err = Refuse(err); err != nil {
		if _, refused := errors.AsType[*refusal](err); !refused { // the call has ended meanwhile
			err = status.FromContextError(err).Err()
		}
	}
	return ctx, caller, err
}

// remote returns the address of a call's peer.
func remote(ctx context.Context) string {
	if p, ok := peer.FromContext(ctx); ok {
		return p.Addr.String()
	}
	return ""
}

// Open reports whether all calls are admitted without checks. Call then only runs the
// handler and counts refusals.
func (s *Services) Open() bool { return s.admission.Open() }

// Call runs a unary call if Admit admits it. If the caller loses its right meanwhile, the
// call ends with that refusal.
func (s *Services) Call(
	ctx context.Context, method string, credentials auth.Credentials, run func(context.Context) (any, error),
) (any, error) {
	admitted, caller, err := s.Admit(ctx, method, credentials, false)
	if err != nil {
		return nil, s.Refusals.Call(admitted, err)
	}
	defer caller.Leave()
	resp, err := run(admitted)
	if lost := caller.Err(); lost != nil {
		resp, err = nil, Refuse(lost)
	}
	return resp, s.Refusals.Call(admitted, err)
}
