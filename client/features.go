package client

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/status"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/feature"
)

// featuresLife is how long the features of a balancer are used. A proxy may pass calls to
// another balancer without any sign on the connection.
const featuresLife = 5 * time.Second

// featureGuard is a connection that refuses unary calls with options that the balancer would
// ignore. Only such calls make it ask the balancer for its features.
type featureGuard struct {
	grpc.ClientConnInterface
	target *string
	state  connState // nil: the connection does not report its state

	known    atomic.Pointer[knownFeatures] // nil: ask the balancer
	asking   chan struct{}                 // holds a token while a call asks, and after close
	life     context.Context
	watching sync.WaitGroup
}

type knownFeatures struct {
	set   feature.Set
	asked time.Time
}

// missingFeatures is the error of a request that was not sent.
type missingFeatures struct {
	target string
	set    feature.Set
}

func (m *missingFeatures) Error() string { return m.GRPCStatus().Message() }

func (m *missingFeatures) GRPCStatus() *status.Status {
	return errFeatureMissing(m.target, "", m.set).GRPCStatus()
}

// Invoke returns a *missingFeatures if the balancer lacks a feature that the request needs.
func (g *featureGuard) Invoke(ctx context.Context, method string, req, resp any, o ...grpc.CallOption) error {
	if needed := needs(req); needed != 0 {
		has, err := g.features(ctx)
		if err != nil {
			return err
		}
		if missing := needed &^ has; missing != 0 {
			return &missingFeatures{*g.target, missing}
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

// forget makes the next call ask again, since it may reach another balancer.
func (g *featureGuard) forget() { g.known.Store(nil) }

// recent returns the balancer's features if they are known without a call.
func (g *featureGuard) recent() (_ feature.Set, ok bool) {
	k := g.known.Load()
	if k == nil || time.Since(k.asked) >= featuresLife || g.state != nil && g.state.GetState() != connectivity.Ready {
		return 0, false
	}
	return k.set, true
}

// features returns the balancer's features. Concurrent calls share one request for them.
func (g *featureGuard) features(ctx context.Context) (feature.Set, error) {
	if set, ok := g.recent(); ok {
		return set, nil
	}
	select {
	case g.asking <- struct{}{}:
		defer func() { <-g.asking }()
	case <-ctx.Done():
		return 0, status.FromContextError(ctx.Err()).Err()
	case <-g.life.Done():
		return 0, status.FromContextError(g.life.Err()).Err()
	}
	if set, ok := g.recent(); ok {
		return set, nil
	}
	k, err := g.ask(ctx)
	if err != nil {
		return 0, err
	}
	g.known.Store(k)
	if g.state != nil { // the connection may break and return between two calls
		g.watching.Go(func() {
			valid, cancel := context.WithTimeout(g.life, featuresLife)
			defer cancel()
			g.state.WaitForStateChange(valid, connectivity.Ready)
			g.known.CompareAndSwap(k, nil)
		})
	}
	return k.set, nil
}

func (g *featureGuard) ask(ctx context.Context) (*knownFeatures, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(g.life, cancel)()
	k := &knownFeatures{asked: time.Now()}
	info, err := pb.NewAdminServiceClient(g.ClientConnInterface).GetServerInfo(ctx, &pb.GetServerInfoRequest{}, grpc.WaitForReady(false))
	switch code := status.Code(err); {
	case err == nil:
		k.set = serverFeatures(info)
	case code == codes.Unimplemented || code == codes.PermissionDenied:
		// Every balancer answers this call, so a proxy hides it. Programs behind such a proxy
		// keep the options that they had before features were announced.
		k.set = feature.Unannounced
	default:
		return nil, err
	}
	return k, nil
}

// close waits for the guard's goroutines. The caller has ended life.
func (g *featureGuard) close() {
	g.asking <- struct{}{}
	g.watching.Wait()
}

// errFeatureMissing is the error of a task or call that needs features which the balancer lacks.
func errFeatureMissing(target, id string, missing feature.Set) *Error {
	f := missing.List()[0]
	return &Error{
		Code: codes.Unimplemented, Reason: string(reason.FeatureMissing), TaskID: id, Metadata: map[string]string{"feature": f.Name},
		Message: fmt.Sprintf("%s is too old for %s (feature %q): update the balancer and all that share its store, or leave the option out", balancerAt(target), f.Option, f.Name),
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
