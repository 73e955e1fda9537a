package client

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/cenkalti/backoff/v7"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire"
	"reparto/internal/wire/dial"
)

// streams keeps a stream to the balancer open while there are tasks, and fails tasks that
// no stream accepts in time.
type streams struct {
	*endpoint
	state         connState // nil: the connection does not report its state
	running       sync.WaitGroup
	wakeups       chan struct{} // holds a token that ends the sleep of run or of a session's writer
	expiryChanged chan struct{} // holds a token after nextExpiry moved to an earlier time

	mu         *sync.Mutex        // the Client's
	inFlight   *inFlight          // of the Client
	stop       context.CancelFunc // nil until the first task
	sleeping   bool               // run or the writer sleeps
	accepting  bool               // a stream accepts tasks
	wanted     bool               // run must try to open a stream, although no task waits for one
	refusedAt  time.Time          // when a stream was last refused for good
	lastErr    error              // why no stream accepts tasks
	drainedAt  time.Time          // when a balancer last answered DRAINING
	cancels    []uint64           // numbers of tasks to cancel on the current stream
	nextExpiry time.Time          // when expireLate scans again; zero if no task has a limit
}

// connState is a connection that reports its state, such as a grpc.ClientConn. After a
// GOAWAY it leaves READY, until a call needs a connection.
type connState interface {
	GetState() connectivity.State
	WaitForStateChange(context.Context, connectivity.State) bool
}

// start starts the goroutines at the first task, so that an unused Client has none. The
// caller holds mu.
func (st *streams) start() {
	if st.stop != nil {
		return
	}
	// A stream outlives the call that opens it, and must not carry that call's values. So
	// there is no context to derive this one from.
	ctx, stop := context.WithCancel(context.Background())
	st.stop = stop
	st.running.Go(func() { st.run(ctx) })
	st.running.Go(func() { st.expireLate(ctx) })
}

// refusalPause is how long isAccepting asks for no stream after one was refused for good. For example, a connection has
// no right to a stream if each call brings its own token, and the balancer logs every refusal.
const refusalPause = time.Minute

// isAccepting reports whether a stream accepts tasks now. If not, it has one opened for later calls. The caller holds
// mu.
func (st *streams) isAccepting() bool {
	if !st.accepting && time.Since(st.refusedAt) >= refusalPause {
		st.wanted = true
		st.start()
		st.wake()
	}
	return st.accepting
}

// cancel stops the stream and the goroutines in running, without waiting for them.
func (st *streams) cancel() {
	st.mu.Lock()
	stop := st.stop
	st.mu.Unlock()
	if stop != nil {
		stop()
	}
}

// wake wakes run or the writer, whichever is asleep. The caller holds mu.
func (st *streams) wake() {
	if st.sleeping {
		st.sleeping = false
		signal(st.wakeups)
	}
}

// run keeps a stream open while there are tasks, until ctx ends.
func (st *streams) run(ctx context.Context) {
	wait := backoff.NewExponentialBackOff()
	wait.InitialInterval, wait.MaxInterval = 50*time.Millisecond, 2*time.Second
	wait.Reset()
	for refused := false; st.waitForTask(ctx, refused); {
		useful, pause, err := st.serve(ctx)
		if ctx.Err() != nil {
			return
		}
		st.guard.forget()
		refused = fromStatus(err).permanent()
		if err == errGoAway || err == errStalled {
			st.opt.log.Info(err.Error()+": going on with another", "address", st.target)
			wait.Reset()
			continue
		}
		st.opt.log.Info("connection lost", "address", st.target, "error", err)
		if useful {
			wait.Reset()
		}
		if refused {
			st.failUnsent(fromStatus(err))
			continue
		}
		pause = min(max(wait.NextBackOff(), pause), st.opt.connectTimeout)
		timer := time.NewTimer(pause)
		select {
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
		}
	}
}

// failUnsent fails all tasks except those in flight on an older stream.
func (st *streams) failUnsent(why *Error) {
	st.mu.Lock()
	st.wanted, st.refusedAt = false, time.Now()
	over := st.inFlight.fail(func(k *call) error {
		if k.sent {
			return nil
		}
		if k.lingers != nil {
			return errFateUnknown(k.task.ID, k.lingers.broke)
		}
		own := *why
		own.TaskID = k.task.ID
		return &own
	})
	st.mu.Unlock()
	release(over)
}

// waitForTask blocks until a task needs a stream. It returns false if the Client is closed. After
// a stream was refused for good, only a pending task is worth another try.
func (st *streams) waitForTask(ctx context.Context, refused bool) bool {
	for ctx.Err() == nil {
		st.mu.Lock()
		st.cancels = st.cancels[:0] // of a closed stream: its end cancelled all its tasks
		st.inFlight.compact()
		hasTasks := len(st.inFlight.pending) > 0 || !refused && st.anyStranded()
		asleep := !hasTasks && !st.wanted
		st.sleeping, st.wanted = asleep, false
		st.mu.Unlock()
		if !asleep {
			return true
		}
		select {
		case <-st.wakeups:
		case <-ctx.Done():
		}
	}
	return false
}

// serve opens a stream and uses it until it ends or accepts no more tasks. It reports
// whether the stream was useful (see session.useful), how long the balancer asks to wait
// before the next one, and why the stream ended.
func (st *streams) serve(life context.Context) (useful bool, pause time.Duration, err error) {
	ctx, cancel := context.WithCancel(life)
	leave := cancel
	defer func() { leave() }()
	stream, limits, err := st.open(ctx, cancel)
	if err != nil {
		st.mu.Lock()
		st.refusedBy(err, time.Now())
		st.mu.Unlock()
		return false, fromStatus(err).RetryAfter, err
	}
	st.opt.log.Info("connected", "address", st.target, "server_id", limits.GetServerId())
	s := newSession(st, stream, limits)
	if s.heartbeat > 0 {
		st.running.Go(func() { s.watchSilence(ctx, cancel) })
	}
	written, broke := make(chan struct{}), make(chan error, 1)
	go func() {
		defer close(written)
		s.write()
	}()
	go func() { broke <- s.read() }()
	finishApart := func() {
		close(s.over)
		leave = func() {} // drainStream needs it
		st.running.Go(func() {
			<-written // a Send to a balancer that hangs may block
			st.drainStream(life, s, broke, cancel)
		})
	}
	select {
	case err = <-broke:
	case refusal := <-s.stopping: // its running tasks may take long, and another balancer may accept new ones
		useful = st.retireRefusing(s)
		st.failover.Leave()
		finishApart()
		return useful, refusal.RetryAfter, refusal
	case <-st.watchGoAway(ctx, s):
		err = errGoAway
	case <-st.watchStall(ctx, s):
		err = errStalled
	}
	if err == errGoAway || err == errStalled {
		if st.retire(s) {
			finishApart()
			return true, 0, err
		}
		err = <-broke
	}
	close(s.over)
	cancel()
	<-written
	if life.Err() != nil {
		return false, 0, err // Close ends the tasks in flight
	}
	useful = st.afterBreak(s, err)
	if e := fromStatus(err); e.Code == codes.Unauthenticated {
		// A stream ends when its token expires; the next one may have a new token.
		err = &Error{Code: codes.Unavailable, Message: e.Message}
	}
	return useful, max(fromStatus(err).RetryAfter, s.retryAfter), err
}

// anyFrameSize replaces gRPC's default limit, which a frame with a method's largest response exceeds. Such a frame would
// end the stream for all its tasks.
var anyFrameSize = grpc.MaxCallRecvMsgSize(dial.MaxMessage)

// open returns a stream and the limits that the balancer sent on it. It fails if they
// don't arrive within the connect timeout, or if the balancer is too old.
func (st *streams) open(ctx context.Context, cancel context.CancelFunc) (pb.TaskService_SubmitStreamClient, *pb.ClientLimits, error) {
	opening := time.AfterFunc(st.opt.connectTimeout, cancel)
	stream, err := st.tasks.SubmitStream(ctx, grpc.ForceCodecV2(wire.Codec{}), anyFrameSize)
	var first *pb.SubmitStreamResponse
	if err == nil {
		first, err = stream.Recv()
	}
	switch {
	case !opening.Stop():
		return nil, nil, &Error{Code: codes.Unavailable, Message: fmt.Sprintf("it did not answer within %v", st.opt.connectTimeout)}
	case err != nil:
		return nil, nil, err
	case first.GetLimits() == nil:
		return nil, nil, &Error{Code: codes.Unavailable, Message: "it did not begin with its limits: no balancer of this protocol"}
	}
	return stream, first.GetLimits(), checkRelease(st.target, first.GetLimits().GetFeatures())
}

// afterBreak resubmits or fails the tasks in flight on a broken stream, and reports
// whether the stream was useful. If it was not, the tasks' waiting time includes the time
// on this stream; otherwise a task could wait forever while streams break again and
// again.
func (st *streams) afterBreak(s *session, err error) (useful bool) {
	// A balancer that ends a stream because it is stopping has answered every task that
	// it accepted.
	untaken := fromStatus(err).Reason == string(reason.Draining)
	now := time.Now()
	var again []*call
	st.mu.Lock()
	useful = s.useful(now)
	if !s.retired {
		st.disconnected(err, now)
	}
	over := st.inFlight.fail(func(k *call) error {
		if k.sent && k.on != s || s.retired && !k.sent {
			return nil // it is on another stream, or waits for one
		}
		if k.sent && k.method != nil && !untaken {
			return withUnknownFate(fromStatus(err))
		}
		if k.sent && !k.task.Idempotent && !untaken {
			if k.lingers = s.lingering(k, err); k.lingers == nil {
				return errFateUnknown(k.task.ID, err)
			}
		}
		if useful && !k.refused || k.since.IsZero() {
			k.since = now
		}
		k.refused = false
		if k.sent {
			k.sent = false
			again = append(again, k)
		}
		return nil
	})
	st.inFlight.pending = append(again, st.inFlight.pending...)
	if s.retired && len(again) > 0 {
		st.wake()
	}
	st.mu.Unlock()
	signal(st.expiryChanged)
	release(over)
	return useful
}
