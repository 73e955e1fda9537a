package worker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/feature"
	"reparto/internal/wire/forward"
	"reparto/internal/wire/loop"
	"reparto/worker/internal/failure"
)

// forwarding is what differs in a worker with Options.Forwards; see FORWARDING in worker.proto. A nil *forwarding
// stands for any other worker.
type forwarding struct {
	// leave makes the worker drain. Unlike the end of Run's context, it does not start the DrainTimeout, so the
	// answers that the server still sends are not cut.
	leave context.CancelFunc

	// Only the goroutine of runner.serve uses these.
	keptFor time.Duration // how long the balancer may keep its calls after a session has ended here
	keptBy  time.Time     // when that time is over; zero during a session and before the first one
}

// upgradeInterval is how often a worker asks a balancer that can't forward whether it has been replaced.
const upgradeInterval = 2 * time.Second

const balancerTooOld = "the balancer is too old to forward HTTP requests, and answers them with 404: update it"

var errCallersGone = errors.New("the balancer has been unreachable for so long that it has ended the call")

// serveForwarding is like serve, but also ends when the server takes no requests.
func (r *runner) serveForwarding(ctx, base context.Context) error {
	ready, leave := context.WithCancel(ctx)
	defer leave()
	r.pool.forwarding = &forwarding{leave: leave}
	if !r.awaitForwardingBalancer(ctx) {
		return nil
	}
	err := r.serve(ready, base)
	if err == nil && ctx.Err() == nil {
		return forward.ErrNotReady
	}
	return err
}

// awaitForwardingBalancer waits while the balancer says that it can't forward. It returns false if ctx ends first. An
// error ends the wait, since a session reports it better.
func (r *runner) awaitForwardingBalancer(ctx context.Context) bool {
	for warned := false; ; warned = true {
		asking, cancel := context.WithTimeout(ctx, connectTimeout)
		info, err := pb.NewAdminServiceClient(r.conn).GetServerInfo(asking, &pb.GetServerInfoRequest{})
		cancel()
		if err != nil || canForward(info.GetFeatures()) {
			return ctx.Err() == nil
		}
		if !warned {
			r.log.Warn(balancerTooOld)
		}
		if !loop.Sleep(ctx, upgradeInterval) {
			return false
		}
	}
}

func canForward(features []string) bool { return feature.Parse(features)&feature.Forward != 0 }

// refusal returns the failure of a job whose caller could not get the server's answer; nil if the job may run.
func (f *forwarding) refusal(j *job) *pb.Failure {
	streams := j.takesOutput && j.enqueued == 0
	if f == nil || streams {
		return nil
	}
	return failure.New(string(reason.InvalidPayload), fmt.Sprintf(
		"this function is an HTTP server: send a request to the path %s of the balancer's HTTP port", forward.Route(j.function)))
}

// givenBack returns the answer for a job whose handler was never called.
func (f *forwarding) givenBack(why string) *pb.Failure {
	if f == nil {
		return givenBack(why)
	}
	return failure.New(string(reason.NotBegun), why)
}

// handled takes note of a handler's answer.
func (f *forwarding) handled(answer *pb.TaskResult) {
	if f != nil && answer.GetFailure().GetReason() == string(reason.NotBegun) {
		f.leave()
	}
}

// beginForwarding takes note of a session with this heartbeat interval. It leaves a balancer that can't forward.
func (r *runner) beginForwarding(ack *pb.Ack, interval time.Duration) {
	f := r.pool.forwarding
	if f == nil {
		return
	}
	f.keptFor, f.keptBy = (silentAfter+1)*interval+milliseconds(ack.GetReconnectWindowMs()), time.Time{}
	if !canForward(ack.GetFeatures()) {
		r.log.Warn(balancerTooOld)
		f.leave()
	}
}

// closeUnwanted is for a session that has ended, or was not opened. It closes the requests that the balancer has surely
// given up. The server would otherwise work on them for up to an hour, while other balancers send it more.
func (r *runner) closeUnwanted(end ending) {
	f := r.pool.forwarding
	switch {
	case f == nil:
	case end.registered:
		f.keptBy = time.Now().Add(f.keptFor)
	case !f.keptBy.IsZero() && time.Now().After(f.keptBy):
		r.pool.cancelAll(errCallersGone)
	}
}
