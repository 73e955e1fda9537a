package api

import (
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	"reparto/internal/engine/account"
	"reparto/internal/engine/output"
	"reparto/internal/wire"
	"reparto/internal/wire/remedy"
)

// While a relayed call waits for a worker, gRPC buffers up to a window of its requests, and does not say how much. So a
// waiting call counts a whole window, and a large request stays at its client. That alone would allow only a few hundred
// waiting calls. Further calls therefore read their first requests, and count what has really arrived.

const (
	// windowsShare and earlyShare are the parts of the account for whole windows, and for all early requests.
	windowsShare, earlyShare = 6, 3
	// readAheadAfter lets a free worker open a call first, so that a full budget refuses only calls that wait.
	readAheadAfter = 50 * time.Millisecond
	// A call stops reading ahead when it has this many messages or bytes.
	readAheadMessages, readAheadBytes = 64, 64 << 10
)

// earlyBudget counts the requests of all relayed calls that no worker has opened, as account.Calls.
type earlyBudget struct {
	account *account.Account // may be nil
	bytes   atomic.Int64
}

// earlyRequests are the requests that one relayed call has sent before a worker has opened it.
type earlyRequests struct {
	budget *earlyBudget
	m      *RelayedMethod

	// These are nil unless the call reads ahead.
	messages chan wire.Parts // closed when the reading has ended
	err      error           // of the caller's Recv; set before messages is closed

	mu         sync.Mutex
	held       account.Holding
	isReleased bool
}

// open returns the early requests of a call. The caller must release them.
func (b *earlyBudget) open(owner string, m *RelayedMethod) *earlyRequests {
	return &earlyRequests{budget: b, m: m, held: b.account.Open(account.Calls, owner)}
}

// holdWindow reports whether the call may count a whole window. If not, the caller must call readAhead.
func (e *earlyRequests) holdWindow() bool { return e.hold(e.m.Window, windowsShare) }

// hold sets how many bytes the call counts, unless all calls would then exceed this part of the account.
func (e *earlyRequests) hold(bytes, share int) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	a := e.budget.account
	if e.isReleased || a == nil || a.Limit() == 0 {
		return true
	}
	bytes = max(bytes-output.FreeRelayBytes, 0)
	more := int64(bytes - e.held.Bytes())
	total := e.budget.bytes.Add(more)
	exceedsShare := more > 0 && total > int64(a.Limit()/share)
	if exceedsShare || e.held.Resize(bytes) != nil {
		e.budget.bytes.Add(-more)
		return false
	}
	return true
}

// release ends the counting, since the call has ended or its relay.Conn counts the requests. It may be called twice.
func (e *earlyRequests) release() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.budget.bytes.Add(-int64(e.held.Bytes()))
	e.held.Release()
	e.isReleased = true
}

// readAhead begins to read the first requests. The channel is closed if the call must end with errEarlyFull.
func (e *earlyRequests) readAhead() <-chan struct{} {
	e.messages = make(chan wire.Parts, readAheadMessages)
	refused := make(chan struct{})
	e.m.Go(func() {
		defer close(e.messages)
		if !e.readFirst() {
			close(refused)
		}
	})
	return refused
}

// readFirst reports whether the requests fit into the budget.
func (e *earlyRequests) readFirst() bool {
	bytes := 0
	for range readAheadMessages {
		message, err := e.m.Caller.Recv()
		if err != nil {
			e.err = err
			return true
		}
		e.messages <- message
		bytes += message.Len()
		if bytes >= readAheadBytes {
			break
		}
		if !e.hold(bytes, earlyShare) {
			return false
		}
	}
	return e.hold(bytes+e.m.Window, earlyShare)
}

// next is like RelayCaller.Recv, and begins with the requests that were read ahead.
func (e *earlyRequests) next() (wire.Parts, error) {
	if e.messages != nil {
		if message, ok := <-e.messages; ok {
			return message, nil
		}
	}
	if e.err != nil {
		return nil, e.err
	}
	return e.m.Caller.Recv()
}

func errEarlyFull() error {
	return &refusal{
		code: codes.ResourceExhausted, reason: string(reason.QueueFull), retryAfter: retryHint,
		message: "the requests of the relayed calls that wait for a worker have filled their memory, so this call has " +
			"not begun; add workers, or " + remedy.Fit("try again later, or raise --memory"),
	}
}
