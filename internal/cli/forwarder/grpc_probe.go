package forwarder

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
)

// probe returns nil if the server's health service says SERVING. Unless the flags name a service or a token, a server
// that doesn't tell its health is ready if it answers at all.
func (h *grpcHandler) probe(ctx context.Context) error {
	ctx, call := observe(ctx)
	service := h.server.healthService
	request := &healthpb.HealthCheckRequest{Service: service}
	client := healthpb.NewHealthClient(h.conn)
	resp, err := client.Check(h.server.outgoing(ctx), request)
	if !call.hasBegun.Load() {
		if err := h.server.diagnose(ctx); err != nil {
			return err
		}
		// The server has just begun to take connections, and gRPC is between two attempts.
		resp, err = client.Check(h.server.outgoing(ctx), request, grpc.WaitForReady(true))
	}
	code := status.Code(err)
	isRefused := code == codes.Unauthenticated || code == codes.PermissionDenied
	// For example, an interceptor that demands a tenant's name in each call answers INVALID_ARGUMENT.
	tellsNoHealth := isRefused || code == codes.Unimplemented || code == codes.NotFound || code == codes.InvalidArgument
	if err == nil {
		h.isSick.Store(resp.GetStatus() != healthpb.HealthCheckResponse_SERVING)
	}
	switch {
	case resp.GetStatus() == healthpb.HealthCheckResponse_SERVING:
		return nil
	case err == nil:
		return fmt.Errorf("its health service says %v", resp.GetStatus())
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case code == codes.ResourceExhausted && call.hasStatus.Load() && !h.isSick.Load(): // our own calls may fill it
		return nil
	case isRefused && h.server.Token != nil:
		return fmt.Errorf("it refuses the token of --forward-token-file: %w", err)
	case service == "" && tellsNoHealth:
		h.isSick.Store(false)
		return nil
	case isRefused:
		return fmt.Errorf("its health service needs a token: give one with --forward-token-file: %w", err)
	case code == codes.Unimplemented:
		return mismatchf("the server has no health service: add one, or remove --forward-health")
	case code == codes.NotFound: // a server may set its first status only after loading
		return fmt.Errorf("its health service does not know %q: check the name in --forward-health", service)
	}
	return fmt.Errorf("its health check fails, and must answer SERVING, or UNIMPLEMENTED without a health service: %w", err)
}

var errClosesConnections = errors.New("it closes connections without an answer: check that this is its port for gRPC")

// diagnose returns why gRPC gets no connection to the server, or nil if it would get one now. It returns a
// mismatchError only for what the server has sent, since a container's port closes all connections while its
// server starts.
func (s *GRPCServer) diagnose(ctx context.Context) error {
	err := s.greet(ctx, s.hasTLS)
	_, isUntrusted := errors.AsType[*tls.CertificateVerificationError](err)
	_, isPlain := errors.AsType[tls.RecordHeaderError](err)
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case isUntrusted:
		return mismatchf("%v: give a host that the certificate names, and the file of its CA in SSL_CERT_FILE", err)
	case isPlain:
		return mismatchf("the server speaks no TLS: give grpc:// in place of grpcs://")
	case s.hasTLS && isTLSAlert(err):
		return mismatchf("the server refuses the handshake (%v): it must offer HTTP/2, and demand no client certificate", err)
	case isOperation(err, "dial"):
		return err
	case !s.hasTLS && s.speaksTLS(ctx):
		return mismatchf("the server speaks TLS: give grpcs:// in place of grpc://")
	case errors.Is(err, errNotHTTP2):
		return mismatchf("the server speaks no gRPC: give its port for gRPC, or NAME=http://HOST:PORT for an HTTP server")
	}
	return errClosesConnections
}

func (s *GRPCServer) speaksTLS(ctx context.Context) bool {
	err := s.greet(ctx, true)
	_, isUntrusted := errors.AsType[*tls.CertificateVerificationError](err)
	return err == nil || isUntrusted || isTLSAlert(err)
}

func isTLSAlert(err error) bool { return isOperation(err, "remote error") }

func isOperation(err error, name string) bool {
	failed, found := errors.AsType[*net.OpError](err)
	return found && failed.Op == name
}

var errNotHTTP2 = errors.New("the server's first bytes are not those of HTTP/2")

// greet opens a connection of its own, and returns nil if the server begins HTTP/2 on it.
func (s *GRPCServer) greet(ctx context.Context, withTLS bool) error {
	raw, err := s.dial(ctx)
	if err != nil {
		return err
	}
	defer raw.Close()
	stop := context.AfterFunc(ctx, func() { _ = raw.Close() })
	defer stop()
	conn := raw
	if withTLS {
		secure := tls.Client(raw, s.tlsConfig())
		if err := secure.HandshakeContext(ctx); err != nil {
			return err
		}
		if secure.ConnectionState().NegotiatedProtocol != http2.NextProtoTLS {
			return errNotHTTP2
		}
		conn = secure
	}
	_, _ = io.WriteString(conn, http2.ClientPreface) // the read has the server's answer, or the error
	_ = http2.NewFramer(conn, nil).WriteSettings()
	var head [4]byte // the length and the type of the first frame
	n, err := io.ReadFull(conn, head[:])
	if n > 0 && http2.FrameType(head[3]) != http2.FrameSettings {
		return errNotHTTP2
	}
	return err
}

func (s *GRPCServer) tlsConfig() *tls.Config {
	name := s.host
	if s.socket == "" {
		name, _, _ = net.SplitHostPort(s.host) // setAddress has joined them
	}
	return &tls.Config{ServerName: name, NextProtos: []string{http2.NextProtoTLS}}
}
