package api

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc/peer"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/admission"
	"reparto/internal/api/auth"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// Local is the border for code in the balancer's own process, such as the text adapter.
// It checks and refuses tasks and workers as the network borders do, but without encoding
// or extra goroutines. Calls have the principal Options.LocalPrincipal. All methods may
// be called concurrently.
type Local struct {
	s *Services
	// base carries the address of local calls.
	base context.Context
}

// localAddr is the address of local calls.
type localAddr struct{}

func (localAddr) Network() string { return "local" }
func (localAddr) String() string  { return "local" }

// Local returns the border for this process.
func (s *Services) Local() *Local {
	return &Local{s, peer.NewContext(context.Background(), &peer.Peer{Addr: localAddr{}})} // the context of no particular call
}

// admit admits a call of the local principal.
func (l *Local) admit(ctx context.Context, r admission.Request) (*admission.Caller, error) {
	r.Credentials, r.Remote = auth.Credentials{Local: l.s.opt.LocalPrincipal}, localAddr{}.String()
	_, caller, err := l.s.admission.Admit(ctx, r)
	return caller, err
}

// ReportTextPeers calls the RPC of the same name.
func (l *Local) ReportTextPeers(ctx context.Context, req *pb.ReportTextPeersRequest) error {
	ctx = peer.NewContext(ctx, &peer.Peer{Addr: localAddr{}})
	shown := auth.Credentials{Local: l.s.opt.LocalPrincipal}
	_, err := l.s.Call(ctx, pb.AdminService_ReportTextPeers_FullMethodName, shown, func(ctx context.Context) (any, error) {
		return l.s.ReportTextPeers(ctx, req)
	})
	return err
}

// LocalClient submits tasks through a Local.
type LocalClient struct {
	l     *Local
	ctx   context.Context
	stop  func() bool            // stops watching ctx
	batch [1]dispatch.Submission // reused by Submit

	mu    sync.Mutex
	calls map[*localCall]struct{} // nil: ctx has ended
}

// localCall is one submitted task and its dispatch.Waiter.
type localCall struct {
	c    *LocalClient
	done func(*pb.StreamOutcome)
	size int
	// caller is nil if nothing is counted.
	caller *admission.Caller

	// Under c.mu:
	ticket dispatch.Ticket
	over   bool
}

// Client returns a client for tasks that are cancelled when ctx ends. Call Close when the
// client is no longer used.
func (l *Local) Client(ctx context.Context) *LocalClient {
	c := &LocalClient{l: l, ctx: ctx, calls: map[*localCall]struct{}{}}
	c.stop = context.AfterFunc(ctx, c.abandon)
	return c
}

// Close releases the context passed to Client. Call it once all outcomes have arrived or
// the context has ended.
func (c *LocalClient) Close() { c.stop() }

// Submit submits a task, as a SubmitStream frame with one task does, and returns without
// waiting for the outcome. If t has an ID, it must be new: no outcome is kept for a
// repeated Submit. Submit retains what t points to, but not t itself. It must not be
// called concurrently.
//
// done is called exactly once with the outcome, possibly before Submit returns and while
// a lock is held: it must not block or call the Local. If the client's context ends
// first, the task is cancelled and done receives nil.
func (c *LocalClient) Submit(t *pb.StreamTask, done func(*pb.StreamOutcome)) {
	k := &localCall{c: c, done: done, size: len(t.Payload)}
	b := &c.batch[0]
	defer func() { *b = dispatch.Submission{} }()
	if err := k.take(&b.Task, t); err != nil {
		k.refuse(t.TaskId, err)
		return
	}
	c.l.s.backend.Submit(k, c.batch[:])
	switch {
	case b.Err != nil:
		k.end()
		k.refuse(b.Task.ID, Refuse(b.Err))
	case !c.enter(k, b.Ticket):
		k.abandon()
	}
}

// enter registers a call, so that abandon cancels it when the client's context ends. It
// returns false if the context has already ended.
func (c *LocalClient) enter(k *localCall, ticket dispatch.Ticket) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if k.over { // the outcome has already arrived
		return true
	}
	k.ticket, k.over = ticket, c.calls == nil
	if !k.over {
		c.calls[k] = struct{}{}
	}
	return !k.over
}

// abandon cancels the client's tasks; tasks submitted later are cancelled at once.
func (c *LocalClient) abandon() {
	c.mu.Lock()
	calls := c.calls
	c.calls = nil
	for k := range calls {
		k.over = true
	}
	c.mu.Unlock()
	for k := range calls {
		k.abandon()
	}
}

// take checks a task and counts it towards its caller's limits.
func (k *localCall) take(to *task.Task, t *pb.StreamTask) error {
	l, now := k.c.l, time.Now()
	to.FreshID = true // the caller generated the ID and never submits it again
	if err := l.s.limits.task(to, now, t, t.OptionalText != nil, Millis(t.TimeoutMs), Millis(t.AttemptTimeoutMs)); err != nil {
		return err
	}
	caller, err := l.admit(l.base, admission.Request{Right: admission.Submit})
	if err != nil {
		return Refuse(err)
	}
	if err = caller.MaySubmit(to.Function); err == nil {
		_, err = caller.Take(now, 1)
	}
	if err == nil {
		err = caller.Hold(k.size)
	}
	if err != nil {
		caller.Leave()
		return Refuse(err)
	}
	to.Owner, k.caller = caller.Owner(), caller
	l.s.log.received(l.base, to)
	return nil
}

// end reverses the counts of take.
func (k *localCall) end() {
	k.caller.Release(1, k.size)
	k.caller.Leave()
}

func (k *localCall) refuse(id string, err error) {
	s := k.c.l.s
	s.Refusals.Task(k.c.l.base, err, 1)
	k.done(s.outcome(&Answer{TaskID: id, Err: err}))
}

// abandon cancels a task and reports nil as its outcome.
func (k *localCall) abandon() {
	k.end()
	k.c.l.s.backend.Abandon(k, k.ticket)
	k.done(nil)
}

// Done implements dispatch.Waiter.
func (k *localCall) Done(finished []dispatch.Finished) {
	c := k.c
	c.mu.Lock()
	was := k.over
	k.over = true
	delete(c.calls, k)
	c.mu.Unlock()
	if was {
		return
	}
	k.end()
	if err := finished[0].Err; err != nil {
		k.refuse(finished[0].TaskID, Refuse(err))
		return
	}
	k.done(c.l.s.outcome(&Answer{TaskID: finished[0].TaskID, Outcome: finished[0].Outcome}))
}

// Work registers a worker and calls serve with its session, which ends when serve
// returns. If the worker left on its own, serve returns nil. The context of serve ends
// with ctx, or when the worker loses its right to work; Work then returns that refusal.
// The context's cause can be passed to Detach.
func (l *Local) Work(ctx context.Context, r *pb.Register, serve func(context.Context, dispatch.Session) error) error {
	err := l.work(ctx, r, serve)
	if _, refused := errors.AsType[*refusal](err); refused {
		return l.s.Refusals.Call(l.base, err)
	}
	return err
}

func (l *Local) work(ctx context.Context, r *pb.Register, serve func(context.Context, dispatch.Session) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	caller, err := l.admit(ctx, admission.Request{
		Right: admission.Work, Stream: true, Lasting: true,
		OnEnd: func(why error) { cancel(fmt.Errorf("%w: %w", dispatch.ErrRefused, why)) },
	})
	if err != nil {
		return Refuse(err)
	}
	defer caller.Leave()
	reg := RegistrationFromWire(r, localAddr{}.String())
	reg.InProcess = true
	reg.Principal = caller.Principal()
	if err := caller.MayWork(reg.Functions); err != nil {
		return Refuse(err)
	}
	ses, err := l.s.backend.Attach(reg)
	if err != nil {
		return Refuse(err)
	}
	defer ses.Detach(dispatch.ErrGone) // has no effect if the session has already ended
	err = serve(ctx, ses)
	if why := caller.Err(); why != nil {
		ses.Detach(fmt.Errorf("%w: %w", dispatch.ErrRefused, why))
		return Refuse(why)
	}
	if err == nil {
		ses.Detach(dispatch.ErrLeft)
	}
	return err
}
