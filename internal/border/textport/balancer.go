package textport

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"reparto/client"
	"reparto/gen/reason"
	"reparto/internal/border/textport/report"
	"reparto/worker"
)

// Balancer is the balancer that an adapter serves.
type Balancer interface {
	// Client returns a function that submits the tasks of one text client. When ctx
	// ends, its unfinished tasks are cancelled. Call leave after all tasks have their
	// outcome.
	Client(ctx context.Context) (submit Submit, leave func())
	// Work registers a worker until ctx has ended and all assigned tasks are answered.
	// It returns an error if the worker can't continue. assign is called for one task
	// at a time. For each task, answer must be called exactly once, from any goroutine,
	// possibly after Work has returned.
	Work(ctx context.Context, w Worker, assign func(ctx context.Context, t worker.Task, answer func(Answer))) error
	// Report reports the adapter's peers, as report.Send does.
	Report(ctx context.Context, from report.Adapter, peers []report.Peer) error
}

// Submit is like client.Client's SubmitFunc, but without a context, and it is not
// called concurrently. done must neither block nor call the Balancer.
type Submit func(t client.Task, done func(client.Outcome, error))

// Worker describes a text worker to the balancer.
type Worker struct {
	ID, Function string
	Labels       map[string]string
	// MaxPayload is the size of the largest payload that the worker accepts, in bytes;
	// 0: any.
	MaxPayload int
}

// Answer is the result of a task at a text worker.
type Answer struct {
	Result []byte
	Err    error // why there is no result; Reason is the reason of the failure
	Reason string
	// Abandon means that the task has not failed, but its worker is gone. Work then
	// returns Err.
	Abandon bool
}

// Reasons of failures.
const (
	// ReasonTextWorker means that a text worker reported the failure.
	ReasonTextWorker = string(reason.TextWorkerError)
	// reasonInvalidPayload means that the payload is at fault, and not the text worker.
	reasonInvalidPayload = string(reason.InvalidPayload)
	// ReasonTooLarge means that the text worker or text client could not read the whole
	// message.
	ReasonTooLarge = string(reason.PayloadTooLargeForText)
)

// overGRPC is a balancer that is reached over gRPC.
type overGRPC struct {
	sdk     *client.Client
	reports *client.Client // does not wait for a connection, because the next report follows anyway
	conn    grpc.ClientConnInterface
	o       *Options
	// registered is set once the balancer has accepted a worker. From then on, a text worker
	// that connects while a proxy or the token fails waits like those that were there before.
	registered atomic.Bool
}

// overGRPC returns the balancer at the other end of conn. The caller must close the
// result, and conn itself.
func (a *Adapter) overGRPC(conn grpc.ClientConnInterface) *overGRPC {
	return &overGRPC{
		sdk:     client.New(conn, client.WithConnectTimeout(a.o.ConnectTimeout), client.WithRestartTimeout(a.o.RestartTimeout)),
		reports: client.New(conn, client.WithConnectTimeout(time.Millisecond)),
		conn:    conn, o: &a.o,
	}
}

func (b *overGRPC) close() {
	_ = b.sdk.Close() // can't fail, because the caller owns the connection
	_ = b.reports.Close()
}

// Report implements Balancer.
func (b *overGRPC) Report(ctx context.Context, from report.Adapter, peers []report.Peer) error {
	return withRemedy(report.Send(ctx, b.reports, from, peers))
}

// Client implements Balancer.
func (b *overGRPC) Client(ctx context.Context) (submit Submit, leave func()) {
	return func(t client.Task, done func(client.Outcome, error)) { b.sdk.SubmitFunc(ctx, t, done) }, func() {}
}

// Work implements Balancer.
func (b *overGRPC) Work(ctx context.Context, w Worker, assign func(context.Context, worker.Task, func(Answer))) error {
	return withRemedy(worker.Run(ctx, b.conn, worker.Handlers{
		w.Function: func(ctx context.Context, t worker.Task) ([]byte, error) {
			answers := make(chan Answer, 1)
			assign(ctx, t, func(a Answer) { answers <- a })
			switch a := <-answers; {
			case a.Abandon:
				return nil, worker.Abandon(a.Err)
			case ctx.Err() != nil:
				return nil, context.Cause(ctx)
			case a.Err != nil:
				return nil, worker.WithStack(worker.Fatal(worker.Fail(a.Reason, a.Err)), "") // a text worker has no stack
			default:
				return a.Result, nil
			}
		},
	}, worker.Options{
		ID: w.ID, Slots: 1, Labels: w.Labels, MaxPayload: w.MaxPayload, Text: true, Log: slog.New(warningsOnly{b.o.Log.Handler()}),
		DrainTimeout: max(b.o.DrainTimeout, time.Millisecond),
		Reconnecting: b.registered.Load(), OnRegistered: func(worker.Registration) { b.registered.Store(true) },
	}))
}

// withRemedy adds to an error what to do if the balancer has refused the adapter's
// credentials. Text programs have none.
func withRemedy(err error) error {
	if status.Code(err) != codes.Unauthenticated {
		return err
	}
	return fmt.Errorf("%w; give the adapter a valid token by --token-file", err)
}

// warningsOnly drops records below WARN: the SDK logs events that the adapter already
// logs for the text worker.
type warningsOnly struct{ slog.Handler }

func (h warningsOnly) Enabled(ctx context.Context, l slog.Level) bool {
	return l >= slog.LevelWarn && h.Handler.Enabled(ctx, l)
}

func (h warningsOnly) WithAttrs(attrs []slog.Attr) slog.Handler {
	return warningsOnly{h.Handler.WithAttrs(attrs)}
}

func (h warningsOnly) WithGroup(name string) slog.Handler {
	return warningsOnly{h.Handler.WithGroup(name)}
}
