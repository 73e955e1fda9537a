package output

import "sync/atomic"

// piecesInTransit is the part of a Transit that only a call that streams has. Such items wait for a caller, which may
// be slow, so they count as those of a Pipe do.
type piecesInTransit struct {
	all     *Pipes
	backlog backlog
	// mustDrop says that all has stopped counting the items, which the Transit has yet to free.
	mustDrop atomic.Bool
}

// NewPieceTransit returns a Transit for the pieces of a call that streams. If Pipes needs its memory, it calls wake
// from any goroutine; the caller must then call Shed soon. wake must not block.
func (s *Streams) NewPieceTransit(wake func()) *Transit {
	p := &piecesInTransit{all: s.pipes}
	p.backlog = s.pipes.newBacklog(Flow{}, func() {
		p.mustDrop.Store(true)
		wake()
	})
	return &Transit{s: s, pieces: p}
}

// Pipes returns the memory for the pieces of calls that stream.
func (s *Streams) Pipes() *Pipes { return s.pipes }

func (p *piecesInTransit) added(bytes int) {
	p.all.mu.Lock()
	defer p.all.mu.Unlock()
	p.all.added(&p.backlog, bytes)
}

func (p *piecesInTransit) moved(bytes int) {
	p.all.mu.Lock()
	defer p.all.mu.Unlock()
	p.all.moved(&p.backlog, bytes)
}

// Shed replaces the items with a Mark, if Pipes needs their memory. That breaks the call only if its balancer does not
// receive them all the same.
func (t *Transit) Shed() {
	if t.pieces == nil || !t.pieces.mustDrop.Swap(false) || len(t.items) == 0 {
		return
	}
	mark := Item{Position: t.items[len(t.items)-1].Position}
	t.sent, t.had = t.sent/len(t.items), t.had/len(t.items) // 1 if that was all of them, and otherwise 0
	t.items, t.bytes, t.memory = []Item{mark}, mark.storedBytes(), mark.memoryBytes()
}
