// Package worker is the SDK for workers: programs that run the tasks of a Reparto
// balancer.
//
// A worker connects to the balancer, registers the functions that it offers, and runs a
// handler for each task it receives. It opens no port. This is a complete worker:
//
//	err := worker.Serve(ctx, "localhost:9090", worker.Handlers{
//		"sum": func(ctx context.Context, t worker.Task) ([]byte, error) {
//			return sum(t.Payload)
//		},
//	}, worker.Options{Slots: 8})
//
// Package worker/typed defines jobs and functions with types of your own. Serve connects and calls Run.
//
// Run continues until ctx ends. If the connection breaks, Run reconnects; meanwhile the
// handlers continue, and Run keeps their results for the next session. When ctx ends, Run
// accepts no new tasks, finishes those it has, and returns nil.
//
// A task may run more than once, on this worker or another, if its worker or the
// connection is lost. So handlers must be safe to repeat. The handler of an enqueued task can
// save its progress with Step, start other tasks with Start, and wait without holding a slot.
package worker

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"

	"reparto/internal/wire/optional"
)

// Task is one task for a handler. The deadline of the handler's context is that of the
// task or of this attempt, whichever is sooner.
type Task struct {
	// ID identifies the task; it stays the same when the task runs again.
	ID string
	// Function is the name under which the handler was registered.
	Function string
	// Attempt is the number of this attempt, from 1; each assignment to a worker counts.
	Attempt int
	// Key is the client's key; empty if there is none. Priority is from 1 to 5.
	Key      string
	Priority int
	// Payload is the input. The handler owns it: it may keep it, change it and return it
	// as the result.
	Payload []byte
	// Metadata is the client's metadata; nil if there is none.
	Metadata map[string]string
	// Inputs are the outcomes of the tasks that this one has waited for, in the order of its
	// client.After; nil if there are none, or with After.Pipe.
	Inputs []Input
	// LastAttempt reports that a failure now uses up the task's MaxAttempts.
	LastAttempt bool
	// CountedAttempt is one more than the attempts that have failed. Unlike Attempt, it does not rise with a snooze,
	// a wait or a lost worker.
	CountedAttempt int
	// Owner is the verified caller to whom the task belongs: a principal such as "shop", or one of its end users such
	// as "app/alice". It is empty if the balancer identifies no callers.
	Owner string
	// Enqueued is when the balancer stored the task. It is zero for a task that is not durable.
	Enqueued time.Time
}

// Handler runs one task and returns its result or an error, which fails the task. If it
// returns both a result and an error, the error counts. To ask for a retry or to set the
// failure's reason, wrap the error: see Retry, Fatal, Fail and Abandon, or use a RetryPolicy.
//
// The context ends when the result is no longer needed: the task was cancelled or timed
// out, or the worker is stopping and DrainTimeout has passed. context.Cause returns the
// reason. If the handler then returns an error, the task's failure has reason CANCELLED,
// or ATTEMPT_TIMEOUT if only this attempt timed out; if it returns a result, the worker
// still sends it, and the task succeeds. So a handler that stops early must return ctx.Err().
// The result does not count if a step, Emit, a call of the client or another operation of this SDK has
// given the handler the stop as an error.
// A handler occupies its slot until it returns; the worker logs a warning
// if that takes more than 5 s after the balancer has cancelled the attempt.
//
// Handlers run concurrently, up to Options.Slots at a time. A panic or runtime.Goexit only
// fails the task, with reason PANIC, also in the methods of the returned error. Go offers no
// way to survive os.Exit, a fatal error of the runtime such as a stack overflow, or a panic in a
// goroutine that the handler started: recover in such goroutines, or run the task in a process
// of its own.
//
// A plain error fails the task at once, with reason HANDLER_ERROR, unless the handler is that of a job. The failure has
// the error's type, such as *fs.PathError; see WithErrorType. If the signal that stops the worker also ends a program
// of the handler, return an error that wraps the *exec.ExitError: the task is then given back.
type Handler func(ctx context.Context, t Task) ([]byte, error)

// Handlers maps function names to their handlers. A name is [A-Za-z0-9._/-]{1,128} and
// does not begin with _. A worker offers 1 to 256 functions.
type Handlers map[string]Handler

// With returns the handlers wrapped in middleware, e.g. for logging, metrics,
// authorization or time limits. The first middleware is the outermost. h is not changed.
// Around a typed.Job, the error of a middleware is retried like that of the handler.
//
//	func timed(next worker.Handler) worker.Handler {
//		return func(ctx context.Context, t worker.Task) ([]byte, error) {
//			began := time.Now()
//			defer func() { duration.WithLabelValues(t.Function).Observe(time.Since(began).Seconds()) }()
//			return next(ctx, t)
//		}
//	}
func (h Handlers) With(middleware ...func(Handler) Handler) Handlers {
	wrapped := make(Handlers, len(h))
	for name, handler := range h {
		if isHealthCheck(name) {
			wrapped[name] = handler
			continue
		}
		for _, wrap := range slices.Backward(middleware) {
			handler = inheritRetries(handler, wrap(handler))
		}
		wrapped[name] = handler
	}
	return wrapped
}

// Run runs a worker. It blocks until ctx has ended and all tasks are answered, or an
// error ends it.
//
// The caller closes conn after Run has returned. Several Runs may share conn, if their
// IDs differ.
//
// Run returns
//   - nil when ctx has ended and everything that the worker held is answered;
//   - an error at once, without connecting, if h or the options are invalid;
//   - an error that wraps the status if reconnecting can't help: the balancer itself, not a
//     proxy, sent INVALID_ARGUMENT, PERMISSION_DENIED or UNAUTHENTICATED, or ABORTED because
//     another worker registered under the same ID; or the first registration met
//     UNIMPLEMENTED, as at a wrong address. Once the worker has been registered,
//     UNAUTHENTICATED must last for a minute, and an expired token never ends Run. Run first
//     cancels the contexts of all handlers and waits for them;
//   - the error that a handler passed to Abandon;
//   - an error with the number of unanswered tasks, if ctx has ended and DrainTimeout has
//     passed while handlers still ran or results were undelivered. With a DrainTimeout of
//     0, that happens only if all handlers have returned and there was no connection for
//     10 s to deliver their results.
//
// After any other error, Run logs it and reconnects: within 200 ms after a stream broke,
// then with pauses that grow from 0.1 to 10 s, with jitter. Handlers continue meanwhile:
// Run reports the running tasks to the balancer and delivers their results in the next
// session. It gives back the tasks that have not begun, since another worker may have them by then.
//
// Run needs a balancer of its own release or a later one. At an older one, it logs an error once, takes no
// task, and asks every 2 s whether the balancer has been upgraded.
//
// When Run returns, all its goroutines have ended, including the handlers. The only
// exception is handlers that still run after DrainTimeout: the error contains their
// number, and their goroutines continue. With a DrainTimeout of 0, a handler that never
// returns blocks Run forever.
func Run(ctx context.Context, conn grpc.ClientConnInterface, h Handlers, options ...Options) error {
	o, err := optional.Merge(options).complete(h)
	if err != nil {
		return err
	}
	if ctx.Err() != nil {
		return nil
	}
	return o.withHooks(ctx, func() error { return o.run(ctx, conn, h) })
}

// Limits and times that users can't change.
const (
	// maxFrameBytes bounds a frame of results; a larger result travels alone.
	maxFrameBytes = 1 << 20
	// defaultFrameTasks and the three constants below apply if the balancer's ack does
	// not set them.
	defaultFrameTasks   = 256
	defaultMaxPayload   = 3 << 20
	defaultMaxMessage   = 4 << 20
	defaultHeartbeat    = 5 * time.Second
	silentAfter         = 3 // heartbeat intervals
	registrationTimeout = 10 * time.Second
	// registerBytes is more than a registration needs without its list of running tasks.
	registerBytes = 64 << 10
	// closeTimeout is how long the balancer may take to end a stream after the worker has
	// closed its side.
	closeTimeout = 5 * time.Second
	// grace is how long Run waits for the handlers after it has cancelled them all.
	grace = time.Second
	// deliveryTimeout is how long Run tries to connect to deliver results, after ctx has
	// ended and all handlers have returned, if DrainTimeout sets no limit.
	deliveryTimeout = 10 * time.Second
)
