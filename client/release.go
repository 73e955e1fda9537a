package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/feature"
)

// releaseGuard is a connection that sends no call to a balancer that does not announce feature.Release, since that
// would ignore options. It asks once for each connection, and again after a refusal.
type releaseGuard struct {
	grpc.ClientConnInterface
	target   *string
	state    connState // nil: the connection does not report its state
	life     context.Context
	watching sync.WaitGroup

	mu       sync.Mutex
	accepted bool      // calls may pass
	watched  bool      // a goroutine waits for the connection's end
	asking   *question // nil unless a call asks the balancer
}

// question is one GetServerInfo, for which other calls wait.
type question struct {
	done chan struct{}
	err  error // valid once done is closed
}

// checkError is the error of a call that was not sent, because the check before it has failed.
type checkError struct{ error }

func (e checkError) GRPCStatus() *status.Status { return status.Convert(e.error) }

// failedCheck reports whether err is a checkError.
func failedCheck(err error) bool {
	_, is := errors.AsType[checkError](err)
	return is
}

// needsCheck reports whether a call must wait for the check.
func needsCheck(method string) bool {
	switch method {
	case pb.AdminService_GetServerInfo_FullMethodName, pb.AdminService_ListNodes_FullMethodName,
		healthpb.Health_Check_FullMethodName:
		return false // during an upgrade, they show which balancer is old
	case pb.TaskService_SubmitStream_FullMethodName:
		return false // streams.open checks its first response
	}
	return true
}

// Invoke implements grpc.ClientConnInterface.
func (g *releaseGuard) Invoke(ctx context.Context, method string, req, resp any, o ...grpc.CallOption) error {
	if needsCheck(method) {
		if err := g.check(ctx, o); err != nil {
			return checkError{err}
		}
	}
	err := g.ClientConnInterface.Invoke(ctx, method, req, resp, o...)
	if status.Code(err) == codes.Unavailable {
		if why := fromStatus(err).Reason; why == "" || why == string(reason.Draining) {
			g.forget()
		}
	}
	return explainUnknownMethod(*g.target, method, err)
}

// NewStream implements grpc.ClientConnInterface.
func (g *releaseGuard) NewStream(
	ctx context.Context, desc *grpc.StreamDesc, method string, o ...grpc.CallOption,
) (grpc.ClientStream, error) {
	if needsCheck(method) {
		if err := g.check(ctx, o); err != nil {
			return nil, checkError{err}
		}
	}
	return g.ClientConnInterface.NewStream(ctx, desc, method, o...)
}

// forget makes the next call ask again, since it may reach another balancer.
func (g *releaseGuard) forget() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.accepted = false
}

// check returns nil if calls may be sent. Concurrent calls share one question. o are the options of the call.
func (g *releaseGuard) check(ctx context.Context, o []grpc.CallOption) error {
	for {
		q, mine := g.join()
		if q == nil {
			return nil
		}
		if mine {
			g.settle(q, g.ask(ctx, o))
			return q.err
		}
		select {
		case <-q.done:
		case <-ctx.Done():
			return status.FromContextError(ctx.Err()).Err()
		}
		// Any other error may be due to the context of the call that has asked.
		if code := status.Code(q.err); code == codes.OK || code == codes.Unimplemented || code == codes.Unavailable {
			return q.err
		}
	}
}

// join returns the question that a call must wait for, or nil if it may pass. If mine is set, the caller must ask
// and settle it.
func (g *releaseGuard) join() (_ *question, mine bool) {
	connected := g.state == nil || g.state.GetState() == connectivity.Ready
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case g.accepted && connected:
		return nil, false
	case g.asking != nil:
		return g.asking, false
	}
	g.accepted, g.asking = false, &question{done: make(chan struct{})}
	return g.asking, true
}

func (g *releaseGuard) ask(ctx context.Context, ofCall []grpc.CallOption) error {
	o := []grpc.CallOption{grpc.WaitForReady(false)}
	for _, option := range ofCall {
		if _, is := option.(grpc.PeerCallOption); is { // retry.Call needs to know whether there was a connection
			o = append(o, option)
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(g.life, cancel)()
	admin := pb.NewAdminServiceClient(g.ClientConnInterface)
	info, err := admin.GetServerInfo(ctx, &pb.GetServerInfoRequest{}, o...)
	switch code := status.Code(err); {
	case code == codes.Unimplemented || code == codes.PermissionDenied:
		return nil // every balancer answers this call, so a proxy hides it
	case err != nil:
		return err
	}
	return checkRelease(*g.target, info.GetFeatures())
}

// settle ends the question. A success holds until the connection ends, which may break and return between two calls.
func (g *releaseGuard) settle(q *question, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	q.err, g.accepted, g.asking = err, err == nil, nil
	close(q.done)
	if err != nil || g.state == nil || g.watched || g.life.Err() != nil {
		return
	}
	g.watched = true
	g.watching.Go(func() {
		g.state.WaitForStateChange(g.life, connectivity.Ready)
		g.mu.Lock()
		defer g.mu.Unlock()
		g.accepted, g.watched = false, false
	})
}

// close waits for the guard's goroutine. The caller has ended life.
func (g *releaseGuard) close() {
	g.forget() // a settle that has seen life before its end holds the mutex until it has started the goroutine
	g.watching.Wait()
}

// checkRelease returns the refusal of a balancer with these features, or nil.
func checkRelease(target string, features []string) error {
	if slices.Contains(features, feature.Release) {
		return nil
	}
	return &Error{
		Code: codes.Unimplemented, Reason: string(reason.FeatureMissing),
		Metadata: map[string]string{"feature": feature.Release}, Message: balancerAt(target) + " " + feature.TooOld,
	}
}

// explainUnknownMethod adds the remedy to the error of a balancer that lacks a call. It returns
// other errors as they are.
func explainUnknownMethod(target, method string, err error) error {
	if status.Code(err) != codes.Unimplemented || !strings.HasPrefix(method, "/reparto.v1.") {
		return err
	}
	e := fromStatus(err)
	service, unknownService := strings.CutPrefix(e.Message, "unknown service ")
	if service == pb.TaskService_ServiceDesc.ServiceName || service == pb.AdminService_ServiceDesc.ServiceName {
		return err // every version has these, so this server is no balancer
	}
	if !unknownService && !strings.HasPrefix(e.Message, "unknown method ") && e.Reason != string(reason.UnknownMethod) {
		return err
	}
	return &Error{
		Code: codes.Unimplemented, Reason: string(reason.FeatureMissing), Metadata: map[string]string{"method": method},
		Message: fmt.Sprintf("%s is too old for the call %s: update the balancer", balancerAt(target), method[strings.LastIndex(method, "/")+1:]),
	}
}

func balancerAt(target string) string {
	if target == unnamedTarget {
		return target
	}
	return "the balancer at " + target
}
