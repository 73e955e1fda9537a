package api

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"

	"reparto/gen/reason"
	"reparto/internal/api/admission"
	"reparto/internal/core/task"
	"reparto/internal/engine/account"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/output"
	"reparto/internal/wire"
	"reparto/internal/wire/method"
	"reparto/internal/wire/relay"
)

const (
	// RelayBatchBytes is how much memory of small messages a RelayCaller may keep after its Send has returned.
	RelayBatchBytes = 8 << 10
	// relayBytes is what a relayed call takes in memory beside callBytes, with its goroutines and small messages.
	relayBytes = 24<<10 + output.FreeRelayBytes + RelayBatchBytes
)

// RelayCaller is the caller's end of a relayed call. One goroutine calls Recv, and another one the methods that send.
// They may block, and must fail once the border has ended the call.
type RelayCaller interface {
	// Recv returns the next request message, or io.EOF after the last one. At any other error, the border must end the
	// call's context. The border must not modify the message afterwards.
	Recv() (wire.Parts, error)
	// SendHead gets the worker's HEAD, which the border must check.
	SendHead(head []byte) error
	// Send blocks for as long as the connection holds more than RelayBatchBytes, even beyond the end of the call.
	// io.EOF ends the call as if the answer were whole.
	Send(message wire.Parts) error
}

// RelayedMethod is a call of a gRPC method of any kind, whose messages are relayed.
type RelayedMethod struct {
	Method   string // "/package.Service/Method"
	Metadata metadata.MD
	Caller   RelayCaller
	// Window is how many bytes of requests the border buffers while Recv is not called.
	Window int
	// Go runs a function in a goroutine, for which the border waits before it closes.
	Go func(func())
	// Draining is closed when the balancer begins to stop. The call then ends before it has lasted for DrainTimeout.
	Draining     <-chan struct{}
	DrainTimeout time.Duration

	// RelayMethod sets Trailer, also if the method returns an error.
	Trailer metadata.MD
}

// IsRelayed reports whether the calls of a method go to the route of its service. The method's own function wins
// while a worker offers it.
func (s *Tasks) IsRelayed(name string) bool {
	own, isKnown := s.FindMethod(name)
	if own.Offered {
		return false
	}
	route, hasRoute := s.FindMethod(method.RouteOf(name))
	return hasRoute && (route.Offered || !isKnown)
}

// NeedsGRPC returns the error for a call to a method that IsRelayed, at a border that can't relay.
func NeedsGRPC(name string) error {
	return NewRefusal(codes.Unimplemented, reason.NotUnary, fmt.Sprintf(
		"no worker offers %.128q as a unary method, and only those are served by Connect and gRPC-Web: call it by gRPC "+
			"at the balancer's gRPC port; if it is unary, turn on its server's reflection, and restart the worker", name))
}

// routeAsFunction refuses a task for a route.
func routeAsFunction(field, route string) error {
	return Invalid(field, fmt.Sprintf("%q is the route of a gRPC service, which takes no tasks: call a method of the "+
		"service with its own stub; if it is an ordinary function, remove the / at the end of its name", route))
}

// RelayMethod runs a call that CheckMethod has accepted, and waits for its end. The error is the method's own status,
// or the balancer's.
func (s *Tasks) RelayMethod(ctx context.Context, m *RelayedMethod) error {
	c := s.calls.Get().(*call)
	defer s.release(c)
	t := &c.batch[0].Task
	if err := s.prepareRelayed(ctx, t, m); err != nil {
		return err
	}
	held, err := s.takeMemory(ctx, account.Readers, relayBytes)
	if err != nil {
		return err
	}
	defer held.Release()
	r := s.newRelayedCall(c, m)
	defer r.close()
	err = r.status(s.submitAnd(ctx, c, 0, r.await))
	m.Trailer = method.Decode(c.o.Metadata, method.Trailer)
	return err
}

// prepareRelayed checks a call and writes its task to t. The caller needs the right to the method, but limits, pauses
// and metrics are those of the route, since the caller can invent any number of methods.
func (s *Tasks) prepareRelayed(ctx context.Context, t *task.Task, m *RelayedMethod) error {
	now, who := time.Now(), admission.From(ctx)
	req, err := s.methodRequest(who, &MethodCall{Method: m.Method, Metadata: m.Metadata})
	if err != nil {
		return err
	}
	if req.GetTaskId() != "" {
		return Invalid("metadata", optionPrefix+"task-id is given for a relayed call, "+
			"whose messages are not kept for a second caller; leave it out")
	}
	if err := s.limits.task(t, now, req, false, s.limits.MaxTimeout, 0); err != nil {
		return err
	}
	end, hasDeadline := ctx.Deadline()
	if hasDeadline {
		t.Deadline = s.limits.methodDeadline(now, end)
	}
	if err := admit(ctx, now, t); err != nil {
		return err
	}
	if err := who.Require(func() error { return who.MaySubmit(m.Method) }); err != nil {
		return Refuse(err)
	}
	namePrincipal(t)
	t.Function = method.RouteOf(m.Method)
	t.AttemptTimeout = s.limits.Functions.Of(t.Function).AttemptTimeout
	t.Stream, t.Relayed, t.HasNoTimeLimit = task.StreamAwaited, true, !hasDeadline
	t.RunAtMostOnce()
	return nil
}

// NewRelays returns the Mux for the relayed calls of a session. The caller must end it with the session.
func (s *Services) NewRelays(ses dispatch.Session) *relay.Mux {
	accept := func(token uint64, conn *relay.Conn) bool {
		return ses.BeginRelay(token, func(w dispatch.Waiter) { w.(*call).relay.opened <- conn })
	}
	return relay.NewMux(relay.Options{Wake: ses.HasRelayed, MaxMessage: s.opt.MaxMessage, Accept: accept})
}
