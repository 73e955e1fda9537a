package forwarder

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/stats"
	"google.golang.org/grpc/status"

	"reparto/gen/reason"
	"reparto/internal/wire"
	"reparto/worker"
)

// anyKind opens a call of any of the four kinds of method, which differ only in their numbers of messages.
var anyKind = &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}

// grpcHandler passes calls on to a gRPC server. It decodes no message.
type grpcHandler struct {
	server  *GRPCServer
	conn    *grpc.ClientConn
	log     *slog.Logger // its records have the server's URL
	monitor *monitor
	// isSick says that the server's last answer about its health was another status than SERVING, as while it loads.
	isSick atomic.Bool
}

// handlers returns a function for each method that is known to be unary, and a route for each service.
func (h *grpcHandler) handlers(c *catalog) worker.Handlers {
	var services worker.Services
	unary := c.unaryMethods()
	for _, name := range c.services {
		desc := &grpc.ServiceDesc{ServiceName: name, Streams: []grpc.StreamDesc{{Handler: h.relay}}}
		for _, m := range unary[name] {
			desc.Methods = append(desc.Methods, grpc.MethodDesc{MethodName: m, Handler: h.invoke})
		}
		services.RegisterService(desc, nil)
	}
	return services.Handlers().With(h.whileReady)
}

// whileReady gives a call back unless the server is ready. For a route, that precedes the opening of the relay.
func (h *grpcHandler) whileReady(next worker.Handler) worker.Handler {
	return func(ctx context.Context, t worker.Task) ([]byte, error) {
		if h.conn.GetState() != connectivity.Ready {
			h.monitor.doubt()
		}
		if err := h.monitor.enter(ctx); err != nil {
			return nil, cmp.Or(context.Cause(ctx), giveBack(t))
		}
		defer h.monitor.leave()
		ctx, call := observe(ctx)
		result, err := next(ctx, t)
		if call.mayReturn {
			return nil, giveBack(t)
		}
		return result, err
	}
}

// giveBack returns the error that puts a task back into the balancer's queue.
func giveBack(t worker.Task) error {
	if !t.Enqueued.IsZero() {
		return worker.Retry(worker.Fail(string(reason.Cancelled), errNotReady), 0)
	}
	return worker.Fail(string(reason.NotBegun), errNotReady)
}

// invoke is the grpc.MethodHandler of all unary methods.
func (h *grpcHandler) invoke(
	_ any, ctx context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor,
) (any, error) {
	var request, response wire.Raw
	if err := decode(&request); err != nil {
		return nil, err
	}
	name, _ := grpc.Method(ctx)
	var header, trailer metadata.MD
	err := h.conn.Invoke(h.server.outgoing(ctx), name, &request, &response, grpc.Header(&header), grpc.Trailer(&trailer))
	_ = grpc.SetHeader(ctx, header) // nothing has sent headers
	_ = grpc.SetTrailer(ctx, trailer)
	if err == nil {
		return &response, nil
	}
	call := observedIn(ctx)
	call.mayReturn = !call.hasBegun.Load() && status.Code(err) == codes.Unavailable
	return nil, h.statusFor(ctx, err)
}

// relay is the grpc.StreamHandler of all other methods.
func (h *grpcHandler) relay(_ any, caller grpc.ServerStream) error {
	ctx := caller.Context() // it ends when relay returns, and so does the server's stream
	name, _ := grpc.Method(ctx)
	server, err := h.conn.NewStream(h.server.outgoing(ctx), anyKind, name)
	if err != nil {
		return h.statusFor(ctx, err)
	}
	go relayRequests(caller, server)
	if header, _ := server.Header(); header != nil { // RecvMsg returns the error
		if err := caller.SendHeader(header); err != nil {
			return err
		}
	}
	for {
		var message wire.Parts
		err := server.RecvMsg(&message)
		if err != nil {
			caller.SetTrailer(server.Trailer())
			return h.statusFor(ctx, err)
		}
		if err := caller.SendMsg(&message); err != nil {
			return err
		}
	}
}

// relayRequests returns at the latest when the caller's context ends. The server's RecvMsg reports all errors.
func relayRequests(caller grpc.ServerStream, server grpc.ClientStream) {
	for {
		var message wire.Parts
		err := caller.RecvMsg(&message)
		if errors.Is(err, io.EOF) {
			_ = server.CloseSend()
		}
		if err != nil || server.SendMsg(&message) != nil {
			return
		}
	}
}

// statusFor returns the caller's status for the end of a call to the server. The server's own status passes as it is.
// Only the log gets the text of any other error, which may have the server's address.
func (h *grpcHandler) statusFor(ctx context.Context, err error) error {
	call, code := observedIn(ctx), status.Code(err)
	switch {
	case errors.Is(err, io.EOF):
		return nil
	case call.hasStatus.Load():
		return err
	case ctx.Err() != nil:
		return ctx.Err()
	case code == codes.DeadlineExceeded: // the server has reset the stream at its deadline
		return context.DeadlineExceeded
	}
	message := "the server got the call, but has broken it off and sent no status"
	if call.hasBegun.Load() {
		h.monitor.doubt()
	} else {
		message = "the server takes no call, so this one has not run"
		h.monitor.refused()
	}
	h.log.Warn(message, "error", err)
	return status.Error(code, message)
}

// observedCall says how far a call to the server has come.
type observedCall struct {
	hasBegun  atomic.Bool // it has had a connection, and the server has not declared it unprocessed
	hasStatus atomic.Bool // the server has ended it with trailers
	// mayReturn is set if the call may return to the balancer's queue. Only the handler's goroutine uses it.
	mayReturn bool
}

type observedKey struct{}

// observe returns a context for one call to the server.
func observe(ctx context.Context) (context.Context, *observedCall) {
	call := new(observedCall)
	return context.WithValue(ctx, observedKey{}, call), call
}

func observedIn(ctx context.Context) *observedCall {
	call, _ := ctx.Value(observedKey{}).(*observedCall)
	return call
}

// callObserver is a stats.Handler that fills in observedCall. gRPC's errors don't say who has made them.
type callObserver struct{}

func (callObserver) HandleRPC(ctx context.Context, event stats.RPCStats) {
	switch event := event.(type) {
	case *stats.Begin:
		// gRPC makes such an attempt only if the server has not processed the one before, as at a graceful stop.
		if call := observedIn(ctx); call != nil && event.IsTransparentRetryAttempt {
			call.hasBegun.Store(false)
		}
	case *stats.OutHeader:
		if call := observedIn(ctx); call != nil {
			call.hasBegun.Store(true)
		}
	case *stats.InTrailer:
		if call := observedIn(ctx); call != nil {
			call.hasStatus.Store(true)
		}
	}
}

func (callObserver) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context   { return ctx }
func (callObserver) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }
func (callObserver) HandleConn(context.Context, stats.ConnStats)                       {}
