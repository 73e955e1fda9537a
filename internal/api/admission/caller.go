package admission

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"reparto/gen/reason"
	"reparto/internal/api/auth"
)

// Caller is the source of an admitted call, together with what the call counts towards
// its limits. All methods may be called concurrently, and on nil, which may do
// everything.
type Caller struct {
	a           *Admission
	credentials auth.Credentials
	// changed is closed when the directory changes after the caller was identified.
	changed   <-chan struct{}
	uncertain atomic.Bool                   // the last check was inconclusive
	identity  atomic.Pointer[auth.Identity] // nil if callers are not identified

	once   sync.Once
	ended  chan struct{} // closed when the call must end, after err is set; nil: never closed
	err    error
	cancel context.CancelFunc // ends the call's context; may be nil
	onEnd  func(error)
	// condition must hold for the call to go on; nil: the call is not Lasting.
	condition atomic.Pointer[Right]

	held holding
}

type callerKey struct{}

// From returns the Caller of an admitted call; nil if the context has none.
func From(ctx context.Context) *Caller {
	c, _ := ctx.Value(callerKey{}).(*Caller)
	return c
}

// identify identifies the caller and checks that it has the right to the call. With an
// error, the Caller only names its principal; it is nil if the credentials are refused.
func (a *Admission) identify(ctx context.Context, r *Request) (*Caller, error) {
	c := &Caller{a: a, credentials: r.Credentials, changed: a.directory.Changed(), ended: make(chan struct{})}
	identity, err := a.directory.Identify(ctx, c.credentials)
	if err != nil {
		return nil, unidentified(err)
	}
	if r.Right == nil {
		r.Right = Administer
	}
	c.identity.Store(&identity)
	return c, r.Right(identity.Principal)
}

// unidentified converts an error of the directory into a Refusal. It returns a context
// error unchanged.
func unidentified(err error) error {
	e, known := errors.AsType[*auth.Error](err)
	switch {
	case !known:
		return err
	case e.Reason == auth.IssuerUnreachable:
		return &Refusal{Kind: Unavailable, Reason: e.Reason, Message: e.Message, RetryAfter: retryHint}
	}
	return &Refusal{Kind: Unauthenticated, Reason: e.Reason, Message: e.Message}
}

// principal returns nil if callers are not identified.
func (c *Caller) principal() *auth.Principal {
	if c == nil {
		return nil
	}
	if identity := c.identity.Load(); identity != nil {
		return identity.Principal
	}
	return nil
}

// Principal returns the name of the caller's principal, which owns the caller's tasks; ""
// if callers are not identified.
func (c *Caller) Principal() string {
	if p := c.principal(); p != nil {
		return p.Name
	}
	return ""
}

// MaySubmit returns a *Refusal if the caller may not submit tasks for the function.
func (c *Caller) MaySubmit(function string) error {
	if p := c.principal(); p != nil && !p.MaySubmit(function) {
		return denied(reason.MayNotSubmit, p, "may not submit tasks for function "+function)
	}
	return nil
}

// MayWork returns a *Refusal if the caller may not work for all of these functions.
// Afterwards the call ends as soon as the caller loses the right to one of them.
func (c *Caller) MayWork(functions []string) error {
	p := c.principal()
	if p == nil {
		return nil
	}
	all := Right(func(p *auth.Principal) error {
		for _, f := range functions {
			if !p.MayWork(f) {
				return denied(reason.MayNotWork, p, "may not work for function "+f)
			}
		}
		return nil
	})
	c.condition.Store(&all)
	return all(p)
}

// Lasting reports whether the call ends when its caller loses a right.
func (c *Caller) Lasting() bool { return c != nil && c.condition.Load() != nil }

// Require ends a lasting call as soon as holds returns an error, which it may use the Caller to find
// out. It returns the present result. Only one goroutine may call Require. holds must not block, since
// one goroutine checks all calls.
func (c *Caller) Require(holds func() error) error {
	if c.principal() == nil {
		return holds()
	}
	if before := c.condition.Load(); before != nil {
		both := Right(func(p *auth.Principal) error { return cmp.Or((*before)(p), holds()) })
		c.condition.Store(&both)
	}
	return holds()
}

// MayRun returns a *Refusal if the caller may not work for the function. Unlike MayWork, it
// does not end the call later.
func (c *Caller) MayRun(function string) error {
	if p := c.principal(); p != nil && !p.MayWork(function) {
		return denied(reason.MayNotWork, p, "may not work for function "+function)
	}
	return nil
}

// BlobBytes returns how many bytes the caller's principal may have in the blob store; 0: any
// number. An end user may have as much as the principal unless there is a limit for each user.
func (c *Caller) BlobBytes() int64 {
	p := c.principal()
	if p == nil {
		return 0
	}
	if own := p.PerSubject.BlobBytes; own != 0 && c.Owner() != p.Name {
		return own
	}
	return limitsOf(p, c.a.limits.Load().principal).BlobBytes
}

// SeesAll reports whether the caller may see tasks of other principals. If not, the
// border reports them as not found.
func (c *Caller) SeesAll() bool {
	p := c.principal()
	return p == nil || p.Observes()
}

// minDistinctToken is the length from which a token is part of no other text by chance.
const minDistinctToken = 16

// IsTokenIn reports whether text has the token that has identified the caller, or any token in the balancer's format.
func (c *Caller) IsTokenIn(text string) bool {
	switch {
	case auth.ContainsToken(text):
		return true
	case c == nil || c.credentials.Token == "":
		return false
	case len(c.credentials.Token) >= minDistinctToken:
		return strings.Contains(text, c.credentials.Token)
	}
	return slices.Contains(strings.Fields(text), c.credentials.Token)
}

// SeesContent reports whether the caller may see the payload and the result of a task of
// this owner.
func (c *Caller) SeesContent(owner string) bool {
	p := c.principal()
	return p == nil || p.SeesPayloads() || owner == c.Owner()
}

// MayChange returns a *Refusal if the caller may not cancel or retry the tasks of this
// owner; an empty owner stands for all.
func (c *Caller) MayChange(owner string) error {
	if p := c.principal(); p != nil && owner != c.Owner() {
		return Administer(p)
	}
	return nil
}

// Rights returns the caller's principal; nil if callers are not identified.
func (c *Caller) Rights() *auth.Principal { return c.principal() }

// Ended is closed when the call must end; Err then returns the reason. It is nil if that
// cannot happen.
func (c *Caller) Ended() <-chan struct{} {
	if c == nil {
		return nil
	}
	return c.ended
}

// Err returns the reason why the call must end, or nil if it may go on.
func (c *Caller) Err() error {
	if c == nil {
		return nil
	}
	select {
	case <-c.ended:
		return c.err
	default:
		return nil
	}
}

func (c *Caller) end(err error) {
	c.once.Do(func() {
		c.err = err
		close(c.ended)
		if c.cancel != nil {
			c.cancel()
		}
		if c.onEnd != nil {
			c.onEnd(err)
		}
	})
}

// Leave ends the call, so that it no longer counts towards any limit.
func (c *Caller) Leave() {
	if c == nil {
		return
	}
	if c.Lasting() {
		c.a.unwatch(c)
	}
	if c.cancel != nil {
		c.cancel()
	}
	c.a.quotas.leave(&c.held)
}
