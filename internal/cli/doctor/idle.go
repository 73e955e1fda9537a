package doctor

import (
	"context"
	"fmt"
	"io"
	"math"
	"sync"
	"time"
	"uuid"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/text/timespan"
)

// pingEvery is the interval at which our commands and SDKs ping a connection.
const pingEvery = 20 * time.Second

// held is the result of holding a stream open.
type held struct {
	// lasted is measured from just before the stream was opened. It is therefore never
	// shorter than the time limit that cut the stream.
	lasted time.Duration
	// cut is the error that ended the stream; nil if it stayed open.
	cut error
	// dead is set if the stream stayed open but no longer carried data.
	dead error
	// openErr is set if the stream could not be opened.
	openErr error
}

func (h held) ok() bool { return h.cut == nil && h.dead == nil && h.openErr == nil }

// idle holds idle streams open, all at the same time: one of a client with pings, one
// of a client without, and one of a worker with heartbeats.
func (e *examination) idle(ctx context.Context) {
	if e.o.Idle <= 0 {
		e.skip("idle", "not asked for: --idle 90s holds streams that long on which nothing passes, longer than the 60 s that proxies often have")
		return
	}
	var pinged, silent, work held
	var all sync.WaitGroup
	hold := func(to *held, how func(context.Context, *grpc.ClientConn) held, more ...grpc.DialOption) {
		conn, err := e.o.Dial(more...) // here, because Dial must not be called concurrently
		if err != nil {
			to.openErr = err
			return
		}
		all.Go(func() {
			*to = how(ctx, conn)
			_ = conn.Close() // all calls have ended: an error has no consequences
		})
	}
	hold(&pinged, e.holdClient, pinging(pingEvery, e.o.Timeout))
	hold(&silent, e.holdClient, pinging(math.MaxInt64, e.o.Timeout))
	if e.mayWork {
		hold(&work, e.holdWorker)
	}
	all.Wait()
	if ctx.Err() != nil {
		return
	}
	e.idleClient(pinged, silent)
	if e.mayWork {
		e.idleWorker(work)
	} else {
		e.skip("idle-worker", "this caller may not work")
	}
}

func pinging(every, timeout time.Duration) grpc.DialOption {
	return grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: every, Timeout: timeout})
}

func (e *examination) idleClient(pinged, silent held) {
	f := Finding{Check: "idle-client", Status: Fail, Values: map[string]any{"held_ms": millis(e.o.Idle)}}
	if silent.cut != nil {
		f.Values["cut_after_ms"] = millis(silent.lasted)
	}
	if pinged.cut != nil {
		f.Values["cut_after_with_pings_ms"] = millis(pinged.lasted)
	}
	switch worse := worse(pinged, silent); {
	case worse.openErr != nil:
		f.Said, f.Do = "no stream to hold: "+errorText(worse.openErr), "see the checks before this one"
	case worse.ok():
		f.Status, f.Said = OK, fmt.Sprintf("a client's stream on which nothing passed was kept for %s, and worked at once", timespan.Rounded(e.o.Idle))
	case info(worse.cut) != nil:
		f.Said, f.Do = fmt.Sprintf("the balancer itself ended the stream after %s: %s", timespan.Rounded(worse.lasted), errorText(worse.cut)), "see the balancer's log"
	case pinged.ok():
		f.Status = Warn
		f.Said = fmt.Sprintf("a client's stream on which nothing passes %s; a ping every %s keeps it", howItEnded(silent), timespan.Rounded(pingEvery))
		f.Do = "let programs ping, as ours do (keepalive of gRPC, 20 s): the proxies in between count connections, not streams"
		e.addFault(fault{kind: idleCut, after: silent.lasted})
	case worse.cut != nil && e.heartbeat() > 0 && worse.lasted >= e.heartbeat()*3/2:
		f.Status = Warn
		f.Said = fmt.Sprintf("a client's stream on which nothing passes %s; heartbeats every %s keep it while tasks are in flight", howItEnded(worse), timespan.Rounded(e.heartbeat()))
		f.Do = "a client that sends no empty frames, or calls Submit once for each task, loses tasks that take longer: raise the time limits of the proxies in between above the longest task"
		e.addFault(fault{kind: idleCut, after: worse.lasted})
	default:
		f.Said = fmt.Sprintf("a client's stream on which nothing passes %s", howItEnded(worse))
		switch {
		case worse.cut == nil || e.o.Idle <= pingEvery:
		case worse.lasted > pingEvery:
			f.Said += "; pings do not keep it"
		default:
			f.Said += fmt.Sprintf("; that is too soon for a ping to help, which comes every %s", timespan.Rounded(pingEvery))
		}
		f.Do = "a client that waits longer for a task loses it: raise the time limits of the proxies in between above the longest task"
		e.addFault(fault{kind: idleCut, after: worse.lasted})
	}
	e.found(f)
}

// heartbeat returns the heartbeat interval of a client's stream; 0 means none.
func (e *examination) heartbeat() time.Duration {
	return time.Duration(e.limits.GetHeartbeatIntervalMs()) * time.Millisecond
}

// worse returns pinged if it failed, else silent.
func worse(pinged, silent held) held {
	if pinged.ok() {
		return silent
	}
	return pinged
}

// howItEnded describes how a stream ended, as part of a sentence.
func howItEnded(h held) string {
	if h.cut != nil {
		return fmt.Sprintf("was cut after %s (%s)", timespan.Rounded(h.lasted), errorText(h.cut))
	}
	return fmt.Sprintf("looked as if it were there after %s, and carried nothing any more (%s)", timespan.Rounded(h.lasted), errorText(h.dead))
}

func (e *examination) idleWorker(h held) {
	f := Finding{Check: "idle-worker", Status: Fail, Values: map[string]any{"held_ms": millis(e.o.Idle)}}
	if h.cut != nil {
		f.Values["cut_after_ms"] = millis(h.lasted)
	}
	switch {
	case h.openErr != nil && status.Code(h.openErr) == codes.PermissionDenied:
		f.Status, f.Said = Skip, "this caller may work only for functions with certain names, and the test needs a name that no other worker uses"
	case h.openErr != nil:
		f.Said, f.Do = "no worker could register: "+errorText(h.openErr), "see the balancer's log"
	case h.cut == nil:
		f.Status, f.Said = OK, fmt.Sprintf("a worker's stream with its heartbeats alone was kept for %s", timespan.Rounded(e.o.Idle))
	case info(h.cut) != nil:
		f.Said, f.Do = fmt.Sprintf("the balancer itself ended the stream after %s: %s", timespan.Rounded(h.lasted), errorText(h.cut)), "see the balancer's log"
	default:
		f.Said = fmt.Sprintf("a worker's stream with its heartbeats alone was cut after %s (%s)", timespan.Rounded(h.lasted), errorText(h.cut))
		f.Do = "raise the time limits of the proxies in between well above the heartbeat interval"
		if every := e.info.GetLimits().GetHeartbeatInterval().AsDuration(); every > 0 {
			f.Do += " of " + timespan.Rounded(every)
		}
		e.addFault(fault{kind: idleCut, after: h.lasted})
	}
	e.found(f)
}

// holdClient holds a client's stream open.
func (e *examination) holdClient(ctx context.Context, conn *grpc.ClientConn) (h held) {
	var calls sync.WaitGroup
	defer calls.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	began := time.Now()
	receive, use, err := e.clientStream(ctx, conn)
	if err != nil {
		return held{openErr: err}
	}
	ended, used := make(chan error, 1), make(chan error, 1)
	calls.Go(func() { ended <- receive() })
	if h = e.keep(began, ended, nil, nil); h.cut != nil {
		return h
	}
	calls.Go(func() { used <- use() })
	limit := time.NewTimer(e.o.Timeout)
	defer limit.Stop()
	select {
	case h.dead = <-used:
	case <-limit.C:
		h.dead = fmt.Errorf("no answer within %s", timespan.Rounded(e.o.Timeout))
	}
	return h
}

// clientStream opens a stream of a client: the one for submitting tasks or, if the
// caller may not submit, one that watches the health status. receive blocks until
// something arrives on the stream. use sends something over it; call it only while
// receive is blocked.
func (e *examination) clientStream(ctx context.Context, conn *grpc.ClientConn) (receive, use func() error, err error) {
	if !e.maySubmit {
		watch, err := healthpb.NewHealthClient(conn).Watch(ctx, &healthpb.HealthCheckRequest{})
		if err == nil {
			_, err = watch.Recv()
		}
		return func() error { _, err := watch.Recv(); return err }, func() error {
			_, err := healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{})
			return err
		}, err
	}
	stream, _, err := openSubmit(ctx, conn)
	if err != nil {
		return nil, nil, err
	}
	// Only receive reads from the stream, so it passes its result on to use.
	came := make(chan error, 1)
	receive = func() error {
		_, err := stream.Recv()
		came <- err
		return err
	}
	use = func() error {
		if err := stream.Send(refusable(1, nil)); err != nil && err != io.EOF {
			return err
		}
		return <-came
	}
	return receive, use, nil
}

// holdWorker registers a worker with a random function name, holds its stream open, and
// leaves.
func (e *examination) holdWorker(ctx context.Context, conn *grpc.ClientConn) held {
	var reading sync.WaitGroup
	defer reading.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	began := time.Now()
	stream, err := pb.NewWorkerServiceClient(conn).Work(ctx)
	if err != nil {
		return held{openErr: err}
	}
	name := "doctor-" + uuid.NewV4().String()
	// An error of Send also ends Recv, which returns the reason.
	_ = stream.Send(&pb.WorkRequest{Register: &pb.Register{WorkerId: name, Functions: []string{name}, Slots: 1, Build: "client doctor"}})
	first, err := stream.Recv()
	if err != nil {
		return held{openErr: err}
	}
	ended, gone := make(chan error, 1), make(chan struct{})
	reading.Go(func() {
		defer close(gone)
		for {
			if _, err := stream.Recv(); err != nil {
				ended <- err
				return
			}
		}
	})
	beats := time.NewTicker(time.Duration(max(first.GetAck().GetHeartbeatIntervalMs(), 1)) * time.Millisecond)
	defer beats.Stop()
	h := e.keep(began, ended, beats.C, func() {
		_ = stream.Send(&pb.WorkRequest{Heartbeat: &pb.Heartbeat{}}) // an error also arrives in ended
	})
	if h.cut != nil {
		return h
	}
	_ = stream.CloseSend() // an error also arrives in ended
	limit := time.NewTimer(e.o.Timeout)
	defer limit.Stop()
	select { // the worker should have left when the report is returned
	case <-gone:
	case <-limit.C:
	}
	return h
}

// keep waits until Options.Idle has passed or the stream has ended. It calls beat each
// time that beats fires, to send the heartbeats of an idle worker.
func (e *examination) keep(began time.Time, ended <-chan error, beats <-chan time.Time, beat func()) held {
	full := time.NewTimer(e.o.Idle)
	defer full.Stop()
	for {
		select {
		case err := <-ended:
			return held{lasted: time.Since(began), cut: err}
		case <-beats:
			beat()
		case <-full.C:
			select {
			case err := <-ended: // the stream ended first, but this process noticed the timer first
				return held{lasted: time.Since(began), cut: err}
			default:
				return held{lasted: e.o.Idle}
			}
		}
	}
}
