package commands

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"reparto/internal/cli"
	"reparto/internal/cli/display"
	"reparto/internal/wire/failover"
)

// connect returns a connection on which a balancer has answered. It retries until within
// has passed, for example while a balancer starts. If TLS prevents the connection, it
// fails at once. It writes the first failure to notices while it retries.
func connect(ctx context.Context, balancer *cli.Peer, within time.Duration, notices io.Writer) (*grpc.ClientConn, error) {
	conn, err := balancer.Dial(ctx, nil)
	if err != nil {
		return nil, err
	}
	if err := awaitAnswer(ctx, conn, balancer, within, notices); err != nil {
		_ = conn.Close() // nothing came of it
		return nil, err
	}
	return conn, nil
}

// awaitAnswer blocks until a balancer answers, within has passed, or a retry can't succeed.
func awaitAnswer(ctx context.Context, conn *grpc.ClientConn, balancer *cli.Peer, within time.Duration, notices io.Writer) error {
	limited, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	why := errors.New("it does not answer")
	noticed := false
	for {
		_, err := healthpb.NewHealthClient(failover.New(conn)).Check(limited, &healthpb.HealthCheckRequest{})
		if isWebServer(err) {
			return cli.Exit(cli.NoConnection, fmt.Errorf("a web server answers at %s, not a balancer; give the address of the balancer's --grpc port", balancer.Target))
		}
		switch status.Code(err) {
		case codes.Unavailable:
			why = display.DialError(err)
			if refused := balancer.Refused(); refused != nil {
				return refused
			}
			if !noticed && limited.Err() == nil {
				noticed = true
				// An error on standard error can't be reported.
				_, _ = fmt.Fprintf(notices, "%s; trying for %v: start it, or give another address with --balancer\n", noConnection(balancer.Target, why), within)
			}
		case codes.DeadlineExceeded, codes.Canceled:
		default:
			return nil // any other code is an answer of the balancer
		}
		if limited.Err() == nil {
			conn.WaitForStateChange(limited, connectivity.TransientFailure)
		}
		if ctx.Err() != nil {
			return cli.Exit(cli.Interrupted, nil)
		}
		if limited.Err() != nil {
			return cli.Exit(cli.NoConnection, fmt.Errorf("no connection to the balancer at %s within %v: %w", balancer.Target, within, why))
		}
	}
}

// noConnection describes the first failure to connect to target.
func noConnection(target string, why error) string {
	for _, nobody := range []string{"refused", "no such file"} { // gRPC keeps only the texts of errors
		if strings.Contains(why.Error(), nobody) {
			return "no balancer listens at " + target
		}
	}
	return fmt.Sprintf("no connection to the balancer at %s: %v", target, why)
}

// isWebServer reports whether err came from a web server that does not speak gRPC. A proxy
// without a balancer behind it answers with Unavailable, and may have one later. gRPC keeps
// only the text of the causes.
func isWebServer(err error) bool {
	text := status.Convert(err).Message()
	return strings.Contains(text, "http2: frame too large") ||
		strings.Contains(text, "unexpected HTTP status code") && status.Code(err) != codes.Unavailable
}
