// Package account is the one budget of a balancer's memory. Whatever grows with what users do takes
// its bytes from there, and gives them back:
//
//	held, err := a.Take(account.Calls, owner, 16<<10)
//	if err != nil { … } // refuse the call
//	defer held.Release()
//
// The core is a value, so it counts its own kinds and refuses its own tasks. The dispatcher passes its
// counts to Set, and gives it the result of Outside.
//
// So that no consumer stops all others, each kind outside the core has a reserve that it always gets, and
// owners that hold little may exceed the limit by a sixteenth.
package account

import (
	"fmt"
	"sync"
	"sync/atomic"

	"reparto/internal/wire/remedy"
)

// Kind says what memory is used for.
type Kind uint8

// The kinds. The core counts those before Output.
const (
	Tasks        Kind = iota // without an outcome, with their payloads and metadata
	Keys                     // the queues of functions, owners and keys, the recent errors of functions, and the list of problems
	Attempts                 // of unfinished tasks, with their messages and stacks
	Dependencies             // that are open
	Outcomes                 // kept for clients that repeat a task
	Output                   // on its way to the store
	Connections
	Streams   // of workers and of clients that bring tasks
	Calls     // that wait for an outcome
	Readers   // of output and of changes, with what they have yet to send
	Pieces    // of calls that stream, which their callers have not read
	Responses // outcomes that clients of streams have not read
	Other     // see Account.Audit
	kinds
)

var names = [kinds]string{"tasks", "keys", "attempts", "dependencies", "outcomes", "output", "connections", "streams", "calls", "readers", "pieces", "responses", "other"}

func (k Kind) String() string { return names[k] }

// reserves has the sixteenths of the limit that each kind gets even if the account is full. Without
// workers, for example, it would stay full.
var reserves = [kinds]int{Connections: 2, Streams: 2, Calls: 1, Readers: 1, Pieces: 1}

// reserve returns these in bytes. The least suffices for one batch of output, or some dozen calls.
func (k Kind) reserve(limit int) int { return reserves[k] * max(limit/16, 2<<20) }

// Usage has the bytes in use, by Kind.
type Usage [kinds]int

// Total returns the bytes of all kinds.
func (u Usage) Total() (bytes int) {
	for _, n := range u {
		bytes += n
	}
	return bytes
}

// reserved returns how many of the bytes the reserves cover.
func (u Usage) reserved(limit int) (bytes int) {
	for k, n := range u {
		bytes += min(n, Kind(k).reserve(limit))
	}
	return bytes
}

// FullError refuses what does not fit.
type FullError struct {
	Kind  Kind
	Limit int
}

func (e *FullError) Error() string {
	return fmt.Sprintf("the balancer has no memory for more %v: its account of %d bytes is full; %s",
		e.Kind, e.Limit, remedy.Fit("try again later, or raise --memory"))
}

// Account counts memory. Its methods may be called concurrently, and only Audit blocks. The zero value
// has no limit. Take, Open, Counted and Full also work on nil, which counts nothing.
type Account struct {
	limit atomic.Int64
	used  [kinds]atomic.Int64

	mu      sync.Mutex     // makes a decision and its booking one step
	byOwner map[string]int // the bytes in Holdings
}

// SetLimit sets the limit in bytes; 0: none. What is held beyond it stays.
func (a *Account) SetLimit(bytes int) { a.limit.Store(int64(bytes)) }

// Limit returns the limit in bytes; 0: none.
func (a *Account) Limit() int { return int(a.limit.Load()) }

// Set reports the use of a kind whose only consumer counts it, and has no Holdings.
func (a *Account) Set(k Kind, bytes int) {
	if a.used[k].Load() != int64(bytes) { // a load is much cheaper, and most calls change nothing
		a.used[k].Store(int64(bytes))
	}
}

// Usage returns the present use.
func (a *Account) Usage() (u Usage) {
	for k := range u {
		u[k] = int(a.used[k].Load())
	}
	return u
}

// Counted returns the bytes of all kinds except Other.
func (a *Account) Counted() int {
	if a == nil {
		return 0
	}
	u := a.Usage()
	return u.Total() - u[Other]
}

// Full reports whether the limit is reached.
func (a *Account) Full() bool { return a != nil && a.Limit() > 0 && a.Usage().Total() >= a.Limit() }

// Available returns how many bytes a kind may hold in all, beside what the others hold now. It needs a limit.
func (a *Account) Available(k Kind) int {
	u, limit := a.Usage(), a.Limit()
	return max(limit-u.Total()+u[k], k.reserve(limit))
}

// Outside returns the bytes in use outside the core, and how many of them the reserves cover.
func (a *Account) Outside() (bytes, reserved int) {
	for k, limit := Output, a.Limit(); k < kinds; k++ {
		n := int(a.used[k].Load())
		bytes, reserved = bytes+n, reserved+min(n, k.reserve(limit))
	}
	return bytes, reserved
}

// fits reports whether an owner gets more bytes. The caller holds a.mu.
func (a *Account) fits(k Kind, owner string, more int) bool {
	u, limit := a.Usage(), a.Limit()
	if limit == 0 || u.Total()+more <= limit || u[k]+more <= k.reserve(limit) {
		return true
	}
	// A client needs a connection to learn why its calls are refused. Attempts grow without
	// asking, so they must not use up the headroom.
	little := k == Connections || owner != "" && a.byOwner[owner]+more <= limit/64
	return little && u.Total()-u[Attempts]-u.reserved(limit)+more <= limit+limit/16
}

// Holding is the memory of one consumer, which must release it. It is not for concurrent use. The zero
// value counts nothing.
type Holding struct {
	account *Account
	kind    Kind
	owner   string
	bytes   int
}

// Open returns an empty Holding. owner is empty if callers are not identified.
func (a *Account) Open(k Kind, owner string) Holding {
	return Holding{account: a, kind: k, owner: owner}
}

// Take returns a Holding of that size, or a *FullError.
func (a *Account) Take(k Kind, owner string, bytes int) (Holding, error) {
	h := a.Open(k, owner)
	err := h.Resize(bytes)
	return h, err
}

// Resize sets the size, or returns a *FullError. Shrinking always succeeds.
func (h *Holding) Resize(bytes int) error {
	if !h.book(bytes, false) {
		return &FullError{h.kind, h.account.Limit()}
	}
	return nil
}

// Bytes returns the size.
func (h *Holding) Bytes() int { return h.bytes }

// Overdraw sets the size whatever the limit, for memory that can't be refused any more.
func (h *Holding) Overdraw(bytes int) { h.book(bytes, true) }

// Release gives all bytes back. It may be called twice.
func (h *Holding) Release() { h.book(0, true) }

func (h *Holding) book(bytes int, force bool) bool {
	a, more := h.account, bytes-h.bytes
	if a == nil || more == 0 {
		return true
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if more > 0 && !force && !a.fits(h.kind, h.owner, more) {
		return false
	}
	h.bytes = bytes
	a.used[h.kind].Add(int64(more))
	if h.owner == "" {
		return true
	}
	if a.byOwner == nil {
		a.byOwner = map[string]int{}
	}
	if a.byOwner[h.owner] += more; a.byOwner[h.owner] == 0 {
		delete(a.byOwner, h.owner)
	}
	return true
}
