package output

import (
	"container/list"
	"errors"
	"math"
	"sync"

	"reparto/internal/engine/account"
)

const (
	// FreeRelayBytes is what a RelayBacklog may hold without asking. The caller of Relays.Open has taken that memory.
	FreeRelayBytes = 16 << 10
	// relayShare is the part of the account that all relayed calls may fill.
	relayShare = 3
)

// ErrRelayStalled ends a relayed call.
var ErrRelayStalled = errors.New("the messages of the call were not read in time, " +
	"and the balancer has no more memory for them")

// Relays counts the messages of all relayed calls, as account.Pieces. When those exceed their share, the calls that
// have stalled for longest end. So calls that nobody reads can't keep the memory from those that move.
type Relays struct {
	account *account.Account

	mu     sync.Mutex
	behind list.List // of the open backlogs with more than FreeRelayBytes; the one that has changed last is at the back
	bytes  int       // that all backlogs hold in the account
}

// NewRelays returns Relays that count in an account, which may be nil.
func NewRelays(a *account.Account) *Relays { return &Relays{account: a} }

// RelayBacklog is the memory of one relayed call. Its methods may be called concurrently, and don't block.
type RelayBacklog struct {
	all     *Relays
	dropped chan struct{}

	// all.mu guards the rest.
	held     account.Holding
	inBehind *list.Element // nil unless it is in Relays.behind
	bytes    int           // see Resize; 0 once it is closed
	pinned   int           // see Pin
	isClosed bool
}

// Open returns an empty RelayBacklog, which the caller must close.
func (r *Relays) Open(owner string) *RelayBacklog {
	return &RelayBacklog{all: r, dropped: make(chan struct{}), held: r.account.Open(account.Pieces, owner)}
}

// capacity returns how many bytes the backlogs may hold now.
func (r *Relays) capacity() int {
	if r.account == nil || r.account.Limit() == 0 {
		return math.MaxInt
	}
	ofPipes := r.account.Usage()[account.Pieces] - r.bytes
	return min(r.account.Limit()/relayShare, r.account.Available(account.Pieces)-ofPipes)
}

// Dropped is closed when the call must end with ErrRelayStalled, and free its messages.
func (b *RelayBacklog) Dropped() <-chan struct{} { return b.dropped }

// Resize sets how many bytes the call holds. That may drop other calls, or else this one: then it returns
// ErrRelayStalled.
func (b *RelayBacklog) Resize(bytes int) error {
	r := b.all
	r.mu.Lock()
	defer r.mu.Unlock()
	if b.isClosed {
		return ErrRelayStalled
	}
	before := b.held.Bytes()
	b.bytes = bytes
	b.charge()
	hasGrown := b.held.Bytes() > before
	for hasGrown && !b.isClosed && r.bytes > r.capacity() {
		stalled := r.behind.Front().Value.(*RelayBacklog)
		stalled.close()
		close(stalled.dropped)
	}
	if b.isClosed {
		return ErrRelayStalled
	}
	return nil
}

// Pin says that the caller's connection takes a message, which is among the bytes of Resize. The end of the call does
// not free that message, so it counts until Unpin, also after Close. Pin returns ErrRelayStalled if b is closed.
func (b *RelayBacklog) Pin(bytes int) error {
	b.all.mu.Lock()
	defer b.all.mu.Unlock()
	if b.isClosed {
		return ErrRelayStalled
	}
	b.pinned = bytes
	return nil
}

// Unpin says that the connection has sent or dropped the message.
func (b *RelayBacklog) Unpin() {
	b.all.mu.Lock()
	defer b.all.mu.Unlock()
	b.pinned = 0
	b.charge()
}

// Close frees all memory that is not pinned. It may be called twice.
func (b *RelayBacklog) Close() {
	b.all.mu.Lock()
	defer b.all.mu.Unlock()
	b.close()
}

func (b *RelayBacklog) close() {
	b.isClosed, b.bytes = true, 0
	b.charge()
}

// charge makes the account and the list agree with b, which has just changed.
func (b *RelayBacklog) charge() {
	r := b.all
	bytes := max(b.bytes, b.pinned)
	if !b.isClosed {
		bytes = max(bytes-FreeRelayBytes, 0)
	}
	r.bytes += bytes - b.held.Bytes()
	b.held.Overdraw(bytes)
	isBehind := bytes > 0 && !b.isClosed
	switch {
	case isBehind && b.inBehind == nil:
		b.inBehind = r.behind.PushBack(b)
	case isBehind:
		r.behind.MoveToBack(b.inBehind)
	case b.inBehind != nil:
		r.behind.Remove(b.inBehind)
		b.inBehind = nil
	}
}
