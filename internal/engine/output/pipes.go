package output

import (
	"container/list"
	"sync"

	"reparto/internal/engine/account"
)

const (
	// FreePipeBytes is what a Pipe may hold without asking the account. The caller of Open has taken that memory.
	FreePipeBytes = 6 << 10
	// transportBytes is what a connection buffers for a caller that is behind: one batch, in its encoded form.
	transportBytes = 2 * MaxItem
	// pipeShare is the part of the account that all pipes may fill. The rest stays for calls that need none.
	pipeShare = 4
)

// Pipes counts the memory of all open pipes. A worker does not ask before it sends pieces, so these can't be refused.
// If they don't fit, Pipes breaks the pipes whose callers have taken nothing for longest.
type Pipes struct {
	account *account.Account

	mu     sync.Mutex
	behind list.List // of the pipes with more than FreePipeBytes; the first has stalled for longest
	bytes  int       // that these hold in the account
}

// NewPipes returns Pipes that count in an account, which may be nil.
func NewPipes(a *account.Account) *Pipes { return &Pipes{account: a} }

// Open returns an empty Pipe for a call of this owner. The caller must close it.
func (ps *Pipes) Open(owner string) *Pipe {
	return &Pipe{
		all: ps, ready: make(chan struct{}, 1), broken: make(chan struct{}),
		held: ps.account.Open(account.Pieces, owner),
	}
}

// charge makes the account agree with the items of p. It may break p or others.
func (ps *Pipes) charge(p *Pipe) {
	if p.attempt.bytes <= FreePipeBytes {
		ps.release(p)
		return
	}
	if p.inBehind == nil {
		p.inBehind = ps.behind.PushBack(p)
	}
	for p.inBehind != nil && !ps.resize(p, p.attempt.bytes+transportBytes) {
		longest := ps.behind.Front().Value.(*Pipe)
		longest.fail(ErrStalled)
		ps.empty(longest)
	}
}

// moved is charge for a pipe whose caller has just taken pieces.
func (ps *Pipes) moved(p *Pipe) {
	if p.inBehind != nil {
		ps.behind.MoveToBack(p.inBehind)
		ps.charge(p)
	}
}

func (ps *Pipes) resize(p *Pipe, bytes int) bool {
	more := bytes - p.held.Bytes()
	if more > 0 && ps.exceedsShare(ps.bytes+more) || p.held.Resize(bytes) != nil {
		return false
	}
	ps.bytes += more
	return true
}

func (ps *Pipes) exceedsShare(bytes int) bool {
	if ps.account == nil || ps.account.Limit() == 0 {
		return false
	}
	return bytes > ps.account.Limit()/pipeShare
}

// empty drops the items of p.
func (ps *Pipes) empty(p *Pipe) {
	a := &p.attempt
	a.items, a.next, a.sending, a.bytes = nil, 0, 0, 0
	ps.release(p)
}

func (ps *Pipes) release(p *Pipe) {
	if p.inBehind == nil {
		return
	}
	ps.behind.Remove(p.inBehind)
	p.inBehind = nil
	ps.bytes -= p.held.Bytes()
	p.held.Release()
}
