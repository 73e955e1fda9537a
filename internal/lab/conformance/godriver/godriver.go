// Package godriver is the exam's driver for the Go SDK; see docs/internals/sdk-drivers.md. It uses
// only the SDK's public API. That leaves signals and credentials to the program, so the
// driver has them as any program would.
package godriver

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"reparto/client"
	"reparto/internal/lab/conformance/script"
)

// features are the announced groups of rows.
var features = []string{
	"steps", "journal", "manual", "unique", "reschedule", "timeouts", "tries", "step-names", "pages", "clean-up", "signals",
	"questions", "replay", "probe", "jobs", "streams", "limits",
}

type driver struct {
	log      *slog.Logger
	stop     context.CancelFunc
	releases sync.Map // a context.CancelFunc for each task that has begun
	client   *client.Client
	cancels  map[int]context.CancelFunc // by call

	mu     sync.Mutex
	events *json.Encoder
}

// Run performs operations until stdin ends or one is invalid. The end of ctx drains the
// worker. Run does not wait for handlers, since some never return: the process must exit.
func Run(ctx context.Context, stdin io.Reader, stdout io.Writer, log *slog.Logger) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	d := &driver{log: log, stop: stop, events: json.NewEncoder(stdout), cancels: map[int]context.CancelFunc{}}
	d.emit(script.Event{Ev: "hello", SDK: "Go", Features: features, Skips: map[string]string{
		"drain/cut-short-is-no-result": "a result without an error is a success, so a handler returns the error of its context",
	}})
	for ops := json.NewDecoder(stdin); ; {
		var op script.Op
		if err := ops.Decode(&op); err == io.EOF {
			return nil
		} else if err != nil {
			return fmt.Errorf("read an operation: %w", err)
		}
		if err := d.perform(ctx, op); err != nil {
			return fmt.Errorf("operation %q: %w", op.Op, err)
		}
	}
}

func (d *driver) perform(ctx context.Context, op script.Op) error {
	switch op.Op {
	case "start":
		return d.start(ctx, op)
	case "release":
		if release, ok := d.releases.Load(op.Task); ok {
			release.(context.CancelFunc)()
		}
	case "stop":
		d.stop()
	case "connect":
		return d.connect(op.Connection)
	case "submit", "enqueue", "answer", "reschedule", "chain", "map_join", "outbox_row", "wait", "output", "send", "retry",
		"enqueue_job", "stream", "update_limits", "set_limits":
		if d.client == nil {
			return errors.New("there is no client: send connect first")
		}
		ctx, d.cancels[op.Number] = context.WithCancel(ctx)
		go d.call(ctx, op)
	case "cancel":
		if cancel := d.cancels[op.Number]; cancel != nil {
			cancel()
		}
	default:
		return errors.New("it is unknown: see docs/internals/sdk-drivers.md")
	}
	return nil
}

func (d *driver) emit(e script.Event) {
	d.mu.Lock()
	defer d.mu.Unlock()
	_ = d.events.Encode(e) // if the runner has gone, stdin ends too
}

func transport(c script.Connection) (credentials.TransportCredentials, error) {
	if c.CAFile == "" {
		return insecure.NewCredentials(), nil
	}
	ca, err := os.ReadFile(c.CAFile)
	if err != nil {
		return nil, err
	}
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(ca)
	if c.CertFile != "" {
		pair, err := tls.LoadX509KeyPair(c.CertFile, c.KeyFile)
		if err != nil {
			return nil, err
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return credentials.NewTLS(config), nil
}

// tokenFile sends the current token in the file with each call.
type tokenFile string

func (f tokenFile) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	token, err := os.ReadFile(string(f))
	return map[string]string{"authorization": "Bearer " + strings.TrimSpace(string(token))}, err
}

func (tokenFile) RequireTransportSecurity() bool { return false }

func token(c script.Connection) grpc.DialOption {
	if c.TokenFile == "" {
		return grpc.EmptyDialOption{}
	}
	return grpc.WithPerRPCCredentials(tokenFile(c.TokenFile))
}

func duration(ms int64) time.Duration { return time.Duration(ms) * time.Millisecond }
