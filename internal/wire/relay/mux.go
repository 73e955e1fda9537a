// Package relay carries the messages of relayed calls on a Work stream; see RELAYED CALLS in worker.proto. The worker
// and the balancer each have one Mux for a session. A Mux does no I/O:
//
//	mux := relay.NewMux(relay.Options{Wake: wakeTheWriter, MaxMessage: limit})
//	defer mux.End()
//	mux.Deliver(received.GetRelayed())        // in the stream's reader
//	frame.Relayed = mux.Take(relay.TakeBytes) // in the stream's only writer
//	conn := mux.Open(token)                   // in a worker's handler
package relay

import (
	"errors"
	"sync"

	pb "reparto/gen/reparto/v1"
)

const (
	// MaxFrames is the most relayed frames in one message of Work.
	MaxFrames = 1024
	// TakeBytes is a good argument for Take. Larger messages would delay the session's tasks and heartbeats.
	TakeBytes = 256 << 10
)

// ErrSessionEnded is the error of all calls after Mux.End.
var ErrSessionEnded = errors.New("the worker's session has ended")

// Options configure a Mux.
type Options struct {
	// Wake tells the stream's writer that Take has frames. It is called without a lock, and must not block.
	Wake func()
	// MaxMessage is the size of the largest message that Recv joins, in bytes.
	MaxMessage int
	// Accept is nil at a worker. At the balancer, Deliver calls it for each call that the worker opens, and it must not
	// block. If it returns true, it must see to it that the call is closed. Otherwise the call is ignored.
	Accept func(token uint64, c *Conn) bool
}

// Mux has the relayed calls of one session. Its methods may be called concurrently, and none of them blocks.
type Mux struct {
	opt Options

	mu     sync.Mutex // also guards each Conn
	conns  map[uint64]*Conn
	turns  []*Conn // the calls that may have frames for Take, each once
	isOver bool
}

// NewMux returns a Mux without calls.
func NewMux(o Options) *Mux { return &Mux{opt: o, conns: map[uint64]*Conn{}} }

// Open begins the call of an assignment at a worker. Close the call afterwards, and also as soon as the assignment is
// cancelled: the balancer does not answer for a call whose caller has left.
func (m *Mux) Open(token uint64) *Conn {
	defer m.opt.Wake()
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.add(token)
	if c.err == nil {
		c.post(pb.Relayed_KIND_OPENED, nil)
	}
	return c
}

func (m *Mux) add(token uint64) *Conn {
	c := &Conn{mux: m, token: token, done: make(chan struct{})}
	c.changed.L = &m.mu
	if m.isOver {
		c.end(ErrSessionEnded)
	} else {
		m.conns[token] = c
	}
	return c
}

// Deliver passes received frames to their calls, which keep the data. Only one goroutine may call it.
func (m *Mux) Deliver(frames []*pb.Relayed) {
	for _, f := range frames {
		opened := m.deliver(f)
		if opened != nil && !m.opt.Accept(f.GetToken(), opened) {
			m.mu.Lock()
			opened.end(errClosed)
			m.mu.Unlock()
		}
	}
}

// deliver returns the call that f opens, or nil.
func (m *Mux) deliver(f *pb.Relayed) *Conn {
	m.mu.Lock()
	defer m.mu.Unlock()
	if c := m.conns[f.GetToken()]; c != nil {
		c.receive(f.GetKind(), f.GetData())
		return nil
	}
	if f.GetKind() == pb.Relayed_KIND_OPENED && m.isBalancer() {
		return m.add(f.GetToken())
	}
	return nil
}

func (m *Mux) isBalancer() bool { return m.opt.Accept != nil }

// Take returns frames to send, or nil. The calls take turns. Take stops when it has maxBytes, so the result may have
// one frame more than that. It calls Wake if frames remain.
func (m *Mux) Take(maxBytes int) []*pb.Relayed {
	var frames []*pb.Relayed
	m.mu.Lock()
	for bytes := 0; len(m.turns) > 0 && bytes < maxBytes && len(frames) < MaxFrames; {
		c := m.turns[0]
		m.turns[0], m.turns = nil, m.turns[1:]
		if f := c.takeFrame(); f != nil {
			frames = append(frames, f)
			bytes += costOf(f.GetData())
		}
		c.hasTurn = len(c.outbox) > 0
		if c.hasTurn {
			m.turns = append(m.turns, c)
		}
	}
	hasMore := len(m.turns) > 0
	m.mu.Unlock()
	if hasMore {
		m.opt.Wake()
	}
	return frames
}

// End ends all calls with ErrSessionEnded, also those that are opened later.
func (m *Mux) End() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.isOver = true
	for _, c := range m.conns {
		c.end(ErrSessionEnded)
	}
	m.turns = nil
}
