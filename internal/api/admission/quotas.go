package admission

import (
	"fmt"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"reparto/gen/reason"
	"reparto/internal/api/auth"
)

// quotas enforces the limits of principals and addresses.
type quotas struct {
	mu       sync.Mutex
	by       map[quotaKey]*quota
	forgetAt int // number of quotas at which forget is called
}

// quotaKey identifies a quota by either a principal or an address.
type quotaKey struct {
	principal string
	address   netip.Addr
}

// String describes the key in errors.
func (k quotaKey) String() string {
	if k.principal != "" {
		return "principal " + k.principal
	}
	return "address " + k.address.String()
}

// quota counts the open calls and tasks of a principal or an address.
type quota struct {
	key     quotaKey
	users   int // open calls
	streams int
	tasks   int            // submitted by open calls and not finished
	bytes   int            // of the payloads of these tasks
	conns   map[string]int // number of calls, by remote address and port
	rate    *rate.Limiter  // nil without a limit
}

// share links a call to a quota and the limits that apply to the call.
type share struct {
	*quota
	limits Limits
	pace   *rate.Limiter // the quota's rate when the call began; nil without a limit
}

// holding lists the quotas that a call counts towards: those of its principal, its end
// user and its address that have limits.
type holding struct {
	remote string
	stream bool
	shares [3]share
	n      int
}

func (q *quotas) init() { q.by, q.forgetAt = map[quotaKey]*quota{}, manyQuotas }

// limitsOf returns a principal's own limits, completed by the default ones.
func limitsOf(p *auth.Principal, usual Limits) Limits {
	l, own := usual, p.Limits
	set := func(to *int, v int) {
		if v != 0 {
			*to = v
		}
	}
	set(&l.Connections, own.Connections)
	set(&l.Streams, own.Streams)
	set(&l.TasksInFlight, own.TasksInFlight)
	if own.TasksPerSecond != 0 {
		l.TasksPerSecond, l.Burst = own.TasksPerSecond, own.Burst
	}
	if own.QueuedBytes != 0 {
		l.QueuedBytes = own.QueuedBytes
	}
	if own.BlobBytes != 0 {
		l.BlobBytes = own.BlobBytes
	}
	return l
}

// enter counts a call towards its quotas. It creates *c if it is nil and there is
// something to count.
func (q *quotas) enter(c **Caller, a *Admission, r *Request, own, ofAddress Limits) error {
	address, fromNetwork := netip.Addr{}, false
	if counts(ofAddress, r.Stream) && (r.Stream || !r.Public) {
		address, fromNetwork = addressOf(r.Remote)
	}
	ofPrincipal, ofUser := counts(own, r.Stream), Limits{}
	if *c != nil {
		ofUser = (*c).ofUser()
	}
	if !ofPrincipal && !fromNetwork && !counts(ofUser, r.Stream) {
		return nil
	}
	if *c == nil {
		*c = &Caller{a: a}
	}
	held := &(*c).held
	held.remote, held.stream = r.Remote, r.Stream
	q.mu.Lock()
	defer q.mu.Unlock()
	if counts(ofUser, r.Stream) { // first, so that a user beyond its rate takes nothing from the others
		if err := q.join(held, quotaKey{principal: (*c).Owner()}, ofUser); err != nil {
			return err
		}
	}
	if ofPrincipal {
		if err := q.join(held, quotaKey{principal: (*c).Principal()}, own); err != nil {
			q.part(held)
			return err
		}
	}
	if fromNetwork {
		if err := q.join(held, quotaKey{address: address}, ofAddress); err != nil {
			q.part(held)
			return err
		}
	}
	return nil
}

// counts reports whether any of the limits applies to a call.
func counts(l Limits, stream bool) bool {
	return l.Connections > 0 || l.TasksPerSecond > 0 || l.TasksInFlight > 0 || l.QueuedBytes > 0 || stream && l.Streams > 0
}

// join counts a call towards a quota. The caller holds q.mu.
func (q *quotas) join(held *holding, key quotaKey, l Limits) error {
	u := q.by[key]
	if u == nil {
		u = &quota{key: key, conns: map[string]int{}}
	}
	switch {
	case l.Connections > 0 && u.conns[held.remote] == 0 && len(u.conns) >= l.Connections:
		return overLimit(key, reason.ConnectionLimit, "connections at a time", l.Connections)
	case held.stream && l.Streams > 0 && u.streams >= l.Streams:
		return overLimit(key, reason.StreamLimit, "streams at a time", l.Streams)
	}
	if len(q.by) >= q.forgetAt && q.by[key] == nil {
		q.forget()
	}
	q.by[key] = u
	u.setPace(l)
	u.users++
	u.conns[held.remote]++
	if held.stream {
		u.streams++
	}
	held.shares[held.n] = share{u, l, u.rate}
	held.n++
	return nil
}

// manyQuotas is the number of quotas at which the first search for unused ones starts.
const manyQuotas = 1024

// forget deletes quotas without open calls that allow a full burst again: a new quota
// would behave the same. It scans all quotas, so the next scan happens when their number
// has doubled. The caller holds q.mu.
func (q *quotas) forget() {
	now := time.Now()
	for key, u := range q.by {
		if u.users == 0 && u.rate.TokensAt(now) >= float64(u.rate.Burst()) {
			delete(q.by, key)
		}
	}
	q.forgetAt = max(manyQuotas, 2*len(q.by))
}

// setPace applies a rate limit.
func (u *quota) setPace(l Limits) {
	if l.TasksPerSecond <= 0 {
		u.rate = nil
		return
	}
	burst := l.Burst
	if burst <= 0 {
		burst = max(int(l.TasksPerSecond), 1)
	}
	switch {
	case u.rate == nil:
		u.rate = rate.NewLimiter(rate.Limit(l.TasksPerSecond), burst)
	case u.rate.Limit() != rate.Limit(l.TasksPerSecond) || u.rate.Burst() != burst:
		u.rate.SetLimit(rate.Limit(l.TasksPerSecond))
		u.rate.SetBurst(burst)
	}
}

func (q *quotas) leave(held *holding) {
	if held.n == 0 {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.part(held)
}

// part removes a call from its quotas. The caller holds q.mu.
func (q *quotas) part(held *holding) {
	for _, s := range held.shares[:held.n] {
		s.users--
		if s.conns[held.remote]--; s.conns[held.remote] == 0 {
			delete(s.conns, held.remote)
		}
		if held.stream {
			s.streams--
		}
		if s.users == 0 && s.rate == nil {
			delete(q.by, s.key)
		}
	}
}

// Take requests n tasks under the caller's rate limits. It returns how many are granted
// now. If they are fewer than n, refused is a *Refusal for the rest, with the time to
// wait.
func (c *Caller) Take(now time.Time, n int) (granted int, refused error) {
	if c == nil {
		return n, nil
	}
	for _, s := range c.held.shares[:c.held.n] {
		if s.pace == nil {
			continue
		}
		k := min(n, int(s.pace.TokensAt(now)))
		if k <= 0 || !s.pace.AllowN(now, k) {
			k = 0
		}
		if k < n {
			wait := time.Duration(float64(time.Second) / float64(s.pace.Limit()))
			refused = &Refusal{
				Kind: OverLimit, Reason: string(reason.RateLimit), RetryAfter: max(wait, time.Millisecond),
				Message: fmt.Sprintf("%s brings more than its %g tasks a second; slow down, or ask for more", s.key, s.limits.TasksPerSecond),
			}
			n = k
		}
	}
	return n, refused
}

// Hold counts a submitted task until Release. It returns a *Refusal if the task exceeds a
// limit.
func (c *Caller) Hold(bytes int) error {
	if c == nil || c.held.n == 0 {
		return nil
	}
	c.a.quotas.mu.Lock()
	defer c.a.quotas.mu.Unlock()
	for _, s := range c.held.shares[:c.held.n] {
		switch l := s.limits; {
		case l.TasksInFlight > 0 && s.tasks >= l.TasksInFlight:
			return overLimit(s.key, reason.TaskLimit, "tasks without an outcome", l.TasksInFlight)
		case l.QueuedBytes > 0 && int64(s.bytes+bytes) > l.QueuedBytes:
			return overLimit(s.key, reason.ByteLimit, "bytes in tasks without an outcome", int(l.QueuedBytes))
		}
	}
	c.held.count(1, bytes)
	return nil
}

// Release undoes Hold for several tasks; bytes is their total size.
func (c *Caller) Release(tasks, bytes int) {
	if c == nil || c.held.n == 0 {
		return
	}
	c.a.quotas.mu.Lock()
	defer c.a.quotas.mu.Unlock()
	c.held.count(-tasks, -bytes)
}

// count adds to the tasks and bytes of the call's quotas. The caller holds quotas.mu.
func (h *holding) count(tasks, bytes int) {
	for _, s := range h.shares[:h.n] {
		s.tasks += tasks
		s.bytes += bytes
	}
}

func overLimit(key quotaKey, why reason.Reason, what string, most int) error {
	return &Refusal{
		Kind: OverLimit, Reason: string(why), RetryAfter: retryHint,
		Message: fmt.Sprintf("%s may have %d %s; close some, or ask for more", key, most, what),
	}
}
