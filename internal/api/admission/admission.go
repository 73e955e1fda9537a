// Package admission identifies callers and limits what they may do, and how much of it at
// a time. It is independent of protocols: each border passes in a caller's credentials
// and converts a Refusal to its own error format.
//
//	a := admission.New(admission.Options{Directory: directory})
//	go a.Run(ctx, nil)                            // ends calls when rights are withdrawn
//	ctx, caller, err := a.Admit(ctx, admission.Request{Right: admission.Submit, …})
//	defer caller.Leave()
//	err = caller.MaySubmit(function)              // for each task
package admission

import (
	"context"
	"net/netip"
	"sync"
	"sync/atomic"

	"reparto/internal/api/auth"
)

// Limits apply to one principal or one address. 0 means no limit. For an address, a task
// counts only while the call that submitted it is open.
type Limits = auth.Limits

// Default limits of connections and streams. They admit 5,000 workers from one address or
// principal, even if all of them reconnect before their old connections are known to be
// dead.
const (
	DefaultConnections = 10_000
	DefaultStreams     = 20_000
)

// Options configures an Admission.
type Options struct {
	// Directory holds the principals and their rights. Default: callers are not
	// identified and may do everything.
	Directory *auth.Directory
	// Principal holds the limits of each principal without limits of its own in the
	// Directory, and Address those of each remote address. Default: none.
	Principal, Address Limits
}

// Admission admits calls. Its methods may be called concurrently.
type Admission struct {
	directory *auth.Directory // nil: callers are not identified
	limits    atomic.Pointer[usualLimits]

	mu      sync.Mutex
	lasting map[*Caller]struct{} // long-lived calls, which are rechecked

	quotas quotas
}

// usualLimits are the limits for principals without limits of their own, and for
// addresses. A usualLimits is immutable: SetLimits replaces it.
type usualLimits struct {
	principal, address Limits
	none               bool // unary calls need no checks
}

// New returns an Admission.
func New(o Options) *Admission {
	a := &Admission{directory: o.Directory, lasting: map[*Caller]struct{}{}}
	a.quotas.init()
	a.SetLimits(o.Principal, o.Address)
	return a
}

// SetLimits replaces Options.Principal and Options.Address. Open calls keep their old
// limits.
func (a *Admission) SetLimits(principal, address Limits) {
	address.Connections = 0 // LimitAddresses counts them when they are accepted
	a.limits.Store(&usualLimits{principal, address, a.directory == nil && !counts(address, false)})
}

// Open reports whether all unary calls are admitted without checks, so that a border need
// not build a Request.
func (a *Admission) Open() bool { return a.limits.Load().none }

// PrincipalLimits returns the default limits of principals, and the limits of each
// principal by name. Those of a principal's end users are under its name and a slash.
func (a *Admission) PrincipalLimits() (usual Limits, named map[string]Limits) {
	usual, named = a.limits.Load().principal, map[string]Limits{}
	if a.directory != nil {
		for _, p := range a.directory.Principals() {
			named[p.Name] = limitsOf(p, usual)
			if p.HasEndUsers() {
				named[p.UserPrefix()] = userLimits(p)
			}
		}
	}
	return usual, named
}

// Request describes a call for Admit.
type Request struct {
	Credentials auth.Credentials
	// Remote is the caller's IP address and port. With any other value, the call counts
	// towards no address.
	Remote string
	// Right is the right that the call requires. Default: the right to administer.
	Right Right
	// Public calls need neither credentials nor a Right.
	Public bool
	// Stream counts the call towards the limits on streams.
	Stream bool
	// Lasting marks a call that may stay open for long. It is ended when the caller loses
	// the right or its credentials expire.
	Lasting bool
	// OnEnd, if not nil, is called with the reason when a lasting call must end. It must
	// not block.
	OnEnd func(error)
}

// Admit identifies the caller, checks its right and counts the call. After success, call
// Leave when the call ends. The error is a *Refusal or ctx's error. The Caller is nil if
// callers are not identified and the call has no limits; a nil Caller can be used like
// any other.
//
// The returned context carries the Caller for From, after a refusal too if the caller was
// identified. For a lasting call that is not a stream, it ends when the caller loses its
// right.
func (a *Admission) Admit(ctx context.Context, r Request) (context.Context, *Caller, error) {
	usual := a.limits.Load()
	var c *Caller
	var own Limits
	switch {
	case a.directory == nil:
	case r.Public:
		c = &Caller{a: a}
		c.identity.Store(&auth.Identity{Principal: &auth.Principal{}}) // without any right
	default:
		var err error
		if c, err = a.identify(ctx, &r); err != nil {
			return context.WithValue(ctx, callerKey{}, c), nil, err
		}
		own = limitsOf(c.principal(), usual.principal)
		own.TasksInFlight, own.QueuedBytes = 0, 0 // the backend counts what a principal has
	}
	if err := a.quotas.enter(&c, a, &r, own, usual.address); err != nil {
		return context.WithValue(ctx, callerKey{}, c), nil, err
	}
	if c == nil {
		return ctx, nil, nil
	}
	ctx = context.WithValue(ctx, callerKey{}, c)
	if r.Lasting && c.ended != nil {
		if !r.Stream {
			ctx, c.cancel = context.WithCancel(ctx)
		}
		c.onEnd = r.OnEnd
		right := r.Right
		c.condition.Store(&right)
		a.watch(c)
	}
	return ctx, c, nil
}

// addressOf returns the IP address of a call's peer.
func addressOf(remote string) (address netip.Addr, ok bool) {
	a, err := netip.ParseAddrPort(remote)
	return a.Addr().Unmap(), err == nil
}
