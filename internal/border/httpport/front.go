// Package httpport is the HTTP border, for browsers, curl and phones. Like the gRPC border it
// stands on internal/api, so a call has the same rights, limits and errors at both.
package httpport

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/api/admission"
	"reparto/internal/api/auth"
)

// Front runs calls of the contract within the process, each on behalf of a Caller. Its
// methods may be called concurrently.
//
//	tasks := pb.NewTaskServiceClient(front.As(httpport.CallerOf(request)))
//	resp, err := tasks.GetTask(ctx, &pb.GetTaskRequest{TaskId: id})
type Front struct {
	services *api.Services
	log      *slog.Logger
	unary    map[string]unary // by full method name
}

// unary is a unary RPC and the service that implements it.
type unary struct {
	service any
	run     grpc.MethodHandler
}

// NewFront returns a Front that serves every unary RPC of clients and operators.
func NewFront(s *api.Services, log *slog.Logger) *Front {
	f := &Front{services: s, log: log, unary: map[string]unary{}}
	for _, service := range services {
		for _, m := range service.Methods {
			f.unary["/"+service.ServiceName+"/"+m.MethodName] = unary{s, m.Handler}
		}
	}
	return f
}

// Caller is the origin of a call. The zero Caller has no credentials.
type Caller struct {
	// Remote is the caller's address, as in http.Request.
	Remote string
	// TLS is the state of the caller's connection. A verified client certificate
	// identifies the caller. Default: no TLS.
	TLS *tls.ConnectionState
	// Header has the credentials of the call in Authorization or auth.Header. Other headers, such as
	// cookies, never identify a caller.
	Header http.Header
	// Local names the principal of a caller within this process. No request sets it.
	Local string
}

// CallerOf returns the origin of an HTTP request.
func CallerOf(r *http.Request) Caller {
	return Caller{Remote: r.RemoteAddr, TLS: r.TLS, Header: r.Header}
}

// ownAuthorization is auth.Header as a key of http.Header.
var ownAuthorization = http.CanonicalHeaderKey(auth.Header)

// Credentials returns the caller's bearer token and client certificate.
func (c Caller) Credentials() (shown auth.Credentials) {
	shown.Local = c.Local
	if c.TLS != nil && len(c.TLS.VerifiedChains) > 0 {
		shown.Certificate = c.TLS.VerifiedChains[0][0]
	}
	shown.Token = auth.TokenOf(c.Header[ownAuthorization], c.Header["Authorization"])
	return shown
}

// address is a remote address for peer.Peer.
type address string

func (address) Network() string  { return "tcp" }
func (a address) String() string { return string(a) }

// peerOf adds the addresses of a caller's connection to a context, where the api looks for them.
func peerOf(ctx context.Context, remote string) context.Context {
	return peer.NewContext(ctx, &peer.Peer{Addr: address(remote), LocalAddr: LocalAddr(ctx)})
}

// LocalAddr returns the address at which the request of ctx has arrived, or nil.
func LocalAddr(ctx context.Context) net.Addr {
	local, _ := ctx.Value(http.LocalAddrContextKey).(net.Addr)
	return local
}

// admit identifies the caller of a method, and checks its right and its limits. After success,
// call Leave of the result when the call ends.
func (f *Front) admit(ctx context.Context, c Caller, method string) (context.Context, *admission.Caller, error) {
	stream := method == pb.TaskService_WatchTasks_FullMethodName || method == pb.TaskService_ReadOutput_FullMethodName
	ctx, caller, err := f.services.Admit(peerOf(ctx, c.Remote), method, c.Credentials(), stream)
	return ctx, caller, f.services.Refusals.Call(ctx, err)
}

// call admits and runs a unary RPC. The request must not be modified afterwards, nor the
// response ever: the balancer may share their bytes.
func (f *Front) call(ctx context.Context, c Caller, method string, req proto.Message) (proto.Message, error) {
	if _, ok := f.unary[method]; !ok {
		return nil, status.Errorf(codes.Unimplemented, "%s can't be called here: use gRPC", method)
	}
	ctx, caller, err := f.admit(ctx, c, method)
	if err != nil {
		return nil, err
	}
	defer caller.Leave()
	return f.run(ctx, method, req)
}

// run is call for a context from admit.
func (f *Front) run(ctx context.Context, method string, req proto.Message) (resp proto.Message, err error) {
	defer func() {
		if p := recover(); p != nil {
			resp, err = nil, api.Panicked(ctx, f.log, p)
		}
	}()
	// The generated handler decodes into a new request; the interceptor replaces it, so that
	// nothing is copied.
	m := f.unary[method]
	result, err := m.run(m.service, ctx, func(any) error { return nil }, func(ctx context.Context, _ any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		return handle(ctx, req)
	})
	if lost := admission.From(ctx).Err(); lost != nil {
		err = api.Refuse(lost)
	}
	if err != nil {
		return nil, f.services.Refusals.Call(ctx, err)
	}
	return result.(proto.Message), nil
}

// Watch makes the call WatchTasks: it passes each response to send, and returns when the
// call has ended. If send blocks, Watch does too.
func (f *Front) Watch(ctx context.Context, c Caller, req *pb.WatchTasksRequest, send func(*pb.WatchTasksResponse) error) error {
	ctx, caller, err := f.admit(ctx, c, pb.TaskService_WatchTasks_FullMethodName)
	if err != nil {
		return err
	}
	defer caller.Leave()
	return f.watch(ctx, req, send)
}

// watch is Watch for a context from admit.
func (f *Front) watch(ctx context.Context, req *pb.WatchTasksRequest, send func(*pb.WatchTasksResponse) error) error {
	return f.stream(ctx, func(ctx context.Context) error { return f.services.Watch(ctx, req, send) })
}

// ReadOutput is like Watch, for the call ReadOutput.
func (f *Front) ReadOutput(ctx context.Context, c Caller, req *pb.ReadOutputRequest, send func(*pb.ReadOutputResponse) error) error {
	ctx, caller, err := f.admit(ctx, c, pb.TaskService_ReadOutput_FullMethodName)
	if err != nil {
		return err
	}
	defer caller.Leave()
	return f.readOutput(ctx, req, send)
}

// readOutput is ReadOutput for a context from admit.
func (f *Front) readOutput(ctx context.Context, req *pb.ReadOutputRequest, send func(*pb.ReadOutputResponse) error) error {
	return f.stream(ctx, func(ctx context.Context) error { return f.services.StreamOutput(ctx, req, send) })
}

// stream runs an admitted call that streams.
func (f *Front) stream(ctx context.Context, run func(context.Context) error) error {
	caller := admission.From(ctx)
	if caller.Ended() != nil { // ends the call when its caller loses the right to it
		var following sync.WaitGroup
		defer following.Wait()
		var end context.CancelFunc
		ctx, end = context.WithCancel(ctx)
		defer end()
		following.Go(func() {
			select {
			case <-caller.Ended():
				end()
			case <-ctx.Done():
			}
		})
	}
	err := run(ctx)
	if lost := caller.Err(); lost != nil {
		err = api.Refuse(lost)
	}
	return f.services.Refusals.Call(ctx, err)
}
