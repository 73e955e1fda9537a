package admission

import (
	"context"
	"errors"
	"time"

	"reparto/internal/api/auth"
)

// recheck is the interval at which callers are checked again if their credentials have
// expired or the last check was inconclusive.
const recheck = 250 * time.Millisecond

// watch registers a call for rechecks.
func (a *Admission) watch(c *Caller) {
	a.mu.Lock()
	a.lasting[c] = struct{}{}
	a.mu.Unlock()
	select {
	case <-c.changed: // the check after that change may have run before the call was registered
		c.uncertain.Store(true)
	default:
	}
}

func (a *Admission) unwatch(c *Caller) {
	a.mu.Lock()
	delete(a.lasting, c)
	a.mu.Unlock()
}

// Run ends lasting calls when their callers lose the right to them. It calls changed, if
// not nil, at the start and after each change of the directory. It blocks until ctx ends;
// without a directory it returns at once.
func (a *Admission) Run(ctx context.Context, changed func()) {
	if a.directory == nil {
		return
	}
	tick := time.NewTicker(recheck)
	defer tick.Stop()
	for {
		next := a.directory.Changed()
		if changed != nil {
			changed()
		}
		a.check(ctx, func(*Caller) bool { return true })
		for waiting := true; waiting; {
			select {
			case <-next:
				waiting = false
			case <-tick.C:
				a.check(ctx, (*Caller).due)
			case <-ctx.Done():
				return
			}
		}
	}
}

// due reports whether the caller must be checked even if the directory has not changed.
func (c *Caller) due() bool {
	expires := c.identity.Load().Expires
	return c.uncertain.Load() || !expires.IsZero() && !time.Now().Before(expires)
}

// check rechecks the calls that which selects. It ends a call if its caller has lost its
// identity or its right.
func (a *Admission) check(ctx context.Context, which func(*Caller) bool) {
	var some []*Caller
	a.mu.Lock()
	for c := range a.lasting {
		if which(c) {
			some = append(some, c)
		}
	}
	a.mu.Unlock()
	// A slow issuer must not delay the checks of other callers for long.
	ctx, cancel := context.WithTimeout(ctx, recheck)
	defer cancel()
	for _, c := range some {
		if err := c.check(ctx); err != nil {
			c.end(err)
		}
	}
}

// check returns the reason why the call must end, or nil.
func (c *Caller) check(ctx context.Context) error {
	identity, err := c.a.directory.Identify(ctx, c.credentials)
	if e, known := errors.AsType[*auth.Error](err); known && e.Reason != auth.IssuerUnreachable {
		return unidentified(err)
	}
	c.uncertain.Store(err != nil)
	if err != nil {
		return nil // the call goes on until the issuer can be reached
	}
	if identity.Principal.Name != c.Principal() {
		return &Refusal{
			Kind: Unauthenticated, Reason: auth.UnknownPrincipal,
			Message: "these credentials are another principal's now: " + identity.Principal.Name + ", and were " + c.Principal() + "'s; dial again",
		}
	}
	c.identity.Store(&identity)
	return (*c.condition.Load())(identity.Principal)
}
