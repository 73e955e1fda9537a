package worker

import (
	"context"
	"fmt"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/feature"
	"reparto/internal/wire/forward"
	"reparto/worker/internal/failure"
)

// forwarding is what differs in a worker with Options.Forwards; see FORWARDING in worker.proto. A nil *forwarding
// stands for any other worker.
type forwarding struct {
	// leave makes the worker drain. Unlike the end of Run's context, it does not start the DrainTimeout, so the
	// answers that the server still sends are not cut.
	leave context.CancelFunc
}

// serveForwarding is like serve, but also ends when the server takes no requests.
func (r *runner) serveForwarding(ctx, base context.Context) error {
	ready, leave := context.WithCancel(ctx)
	defer leave()
	r.pool.forwarding = &forwarding{leave}
	err := r.serve(ready, base)
	if err == nil && ctx.Err() == nil {
		return forward.ErrNotReady
	}
	return err
}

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

// checkForwarding warns if the balancer will send the worker no requests.
func (r *runner) checkForwarding(ack *pb.Ack) {
	if r.opt.Forwards && feature.Parse(ack.GetFeatures())&feature.Forward == 0 {
		r.log.Warn("the balancer is too old to forward HTTP requests, and answers them with 404: update it")
	}
}
