package forwarder

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"

	"reparto/internal/wire"
	"reparto/internal/wire/dial"
	"reparto/internal/wire/forward"
	"reparto/internal/wire/loop"
	"reparto/worker"
)

const (
	// streamWindow is how many bytes the server may send to a call whose caller has stopped reading. Without a fixed
	// size, gRPC raises the window to 16 MiB.
	streamWindow = 256 << 10
	connWindow   = 16 << 20
	// pingInterval is the shortest one that gRPC's servers allow by default.
	pingInterval = 5 * time.Minute
)

// GRPCServer is a gRPC server to which a worker forwards the calls of its services. Set its fields before Serve.
type GRPCServer struct {
	// Token returns the bearer token for each call. nil: the server gets the caller's.
	Token func() string

	host          string // HOST:PORT; for a socket, only the name in requests and certificates
	socket        string // the path of a Unix socket; empty for TCP
	hasTLS        bool
	services      []string // sorted; nil: all that reflection lists
	healthService string   // see SetHealthService; empty for the whole server
}

// mismatchError says that the value of --forward does not fit the server, and names the cure. At the start it ends the
// worker. Later it only pauses the worker, since the right server may return.
type mismatchError struct{ error }

func mismatchf(format string, args ...any) error { return mismatchError{fmt.Errorf(format, args...)} }

func isMismatch(err error) bool {
	_, found := errors.AsType[mismatchError](err)
	return found
}

// Serve is like Server.Serve. It reads the list of the server's services once, and returns an error without calling
// run if the server does not fit the flags.
func (s *GRPCServer) Serve(
	ctx context.Context, log *slog.Logger, run func(context.Context, worker.Handlers) error,
) error {
	conn, err := s.connect()
	if err != nil {
		return fmt.Errorf("--forward %s: %w", s.URL(), err)
	}
	defer conn.Close()
	h := &grpcHandler{server: s, conn: conn, log: log.With("url", s.URL())}
	starting, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	var hasStarted atomic.Bool
	h.monitor = newMonitor(func(ctx context.Context) error {
		err := h.probe(ctx)
		if isMismatch(err) && !hasStarted.Load() {
			abort(err)
			return errNotReady
		}
		return err
	}, h.log)
	h.monitor.probesBusy = true // a stream may stay open for hours
	stop := h.monitor.start(ctx)
	defer stop()
	found, err := h.awaitCatalog(starting)
	hasStarted.Store(true)
	if ctx.Err() != nil {
		return nil
	}
	if err != nil {
		return fmt.Errorf("--forward %s: %w", s.URL(), err)
	}
	ctx = forward.WithDescriptors(forward.WithReadiness(ctx, &h.monitor.readiness), found.files)
	return run(ctx, h.handlers(found))
}

// awaitCatalog waits until the server has answered the questions about its services. It also asks a server that says
// NOT_SERVING, so that the calls wait for that one and don't get UNIMPLEMENTED. Only a ready server can be a mismatch.
func (h *grpcHandler) awaitCatalog(ctx context.Context) (*catalog, error) {
	for ctx.Err() == nil {
		waiting, cancel := context.WithTimeout(ctx, probeInterval)
		isReady := h.monitor.awaitReady(waiting)
		cancel()
		if !isReady && !h.isSick.Load() {
			continue
		}
		found, err := h.readCatalog(ctx, isReady)
		if err == nil || isReady && isMismatch(err) {
			return found, err
		}
		if isReady && ctx.Err() == nil {
			h.log.Warn("the server has not listed its services, so the worker asks again", "error", err)
			loop.Sleep(ctx, probeInterval)
		}
	}
	return nil, context.Cause(ctx)
}

// URL returns the server's URL, as --forward takes it.
func (s *GRPCServer) URL() string {
	scheme := "grpc://"
	if s.hasTLS {
		scheme = "grpcs://"
	}
	if s.socket != "" {
		return scheme + "unix:" + s.socket
	}
	return scheme + s.host
}

// IsExposed reports whether calls cross a network unencrypted.
func (s *GRPCServer) IsExposed() bool { return !s.hasTLS && !dial.Loopback(s.host) }

// connect returns a connection that ignores the proxies of the environment, and repeats no call that the server has got.
func (s *GRPCServer) connect() (*grpc.ClientConn, error) {
	security := insecure.NewCredentials()
	if s.hasTLS {
		security = credentials.NewTLS(nil) // it checks the name in the authority
	}
	pauses := backoff.DefaultConfig
	pauses.BaseDelay, pauses.MaxDelay = probeInterval/10, probeInterval/2
	return grpc.NewClient("passthrough:///server",
		grpc.WithAuthority(s.host),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return s.dial(ctx) }),
		grpc.WithTransportCredentials(security),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: pauses, MinConnectTimeout: connectTimeout}),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: pingInterval}),
		grpc.WithStaticStreamWindowSize(streamWindow),
		grpc.WithStaticConnWindowSize(connWindow),
		experimental.WithBufferPool(wire.Buffers),
		grpc.WithReadBufferSize(dial.ReadSize), grpc.WithWriteBufferSize(dial.WriteSize),
		grpc.WithUserAgent("reparto-worker"),
		grpc.WithStatsHandler(callObserver{}),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32), grpc.ForceCodecV2(wire.Codec{})),
	)
}

func (s *GRPCServer) dial(ctx context.Context) (net.Conn, error) {
	dialer := &net.Dialer{Timeout: connectTimeout}
	if s.socket != "" {
		return dialer.DialContext(ctx, "unix", s.socket)
	}
	return dialer.DialContext(ctx, "tcp", s.host)
}

// outgoing returns the context for a call to the server. It has the caller's metadata, if any, and the worker's token.
func (s *GRPCServer) outgoing(ctx context.Context) context.Context {
	md, isCall := metadata.FromIncomingContext(ctx)
	if !isCall {
		md = metadata.MD{}
	}
	if s.Token != nil {
		md.Set("authorization", "Bearer "+s.Token())
	}
	return metadata.NewOutgoingContext(ctx, md)
}
