package relay

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"sync"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire"
)

// Kind says what Send sends, or Recv has received.
type Kind = pb.Relayed_Kind

// The kinds for Send and Recv.
const (
	Head = pb.Relayed_KIND_HEAD // at most MaxFrame bytes
	Data = pb.Relayed_KIND_DATA // a whole message
	End  = pb.Relayed_KIND_END  // the sender has no more Data
)

const (
	// MaxFrame is the most data in a frame, in bytes. It keeps large messages from delaying other calls.
	MaxFrame = wire.PartSize
	// window is how many bytes a sender may have used before it waits. Each credit gives one grant back.
	window = 256 << 10
	grant  = window / 2
	// frameCost counts for each frame beside its data.
	frameCost = 128
)

var (
	// ErrTooLarge is wrapped by the error of a call whose peer has sent a message above Options.MaxMessage.
	ErrTooLarge = errors.New("a message is too large")
	// ErrProtocol is wrapped by the error of a call whose peer has broken a rule of RELAYED CALLS.
	ErrProtocol = errors.New("the peer has broken the rules of relayed calls")

	errClosed = errors.New("the call has ended")
)

func costOf(data []byte) int { return len(data) + frameCost }

// Usage is the memory that a call holds.
type Usage struct {
	// Bytes counts the queued frames of both directions, the message that Send is sending, and the message that Recv is
	// joining or has returned last.
	Bytes int
	// LacksCredit is true from when Send first waits for the peer until it returns.
	LacksCredit bool
}

type frame struct {
	kind Kind
	data []byte
}

// Conn is one end of a relayed call. One goroutine may call Send while another calls Recv. Any may call the rest.
type Conn struct {
	mux   *Mux
	token uint64
	done  chan struct{} // closed when err is set

	// mux.mu guards the remaining fields.
	changed  sync.Cond
	err      error // why the call has ended; io.EOF: in order
	isClosed bool  // Close was called
	onUsage  func(Usage) error

	outbox      []*pb.Relayed
	hasTurn     bool // the call is in mux.turns
	used        int  // the cost of the frames that Send has queued, less the peer's grants
	unsent      int  // the part of used that is in outbox
	pending     int  // the size of the message for which Send waits
	lacksCredit bool

	inbox    []frame
	received int // the cost of the frames that have arrived, less our grants
	passed   int // the part of received that has left inbox; below grant
	joined   int // the bytes of the message that Recv is joining, or has returned last
}

// OnUsage has report called now, and whenever the call's memory changes, until the call ends. An error of report ends
// the call. report runs under the lock of the Mux, so it must neither block nor use a Conn.
func (c *Conn) OnUsage(report func(Usage) error) {
	c.mux.mu.Lock()
	defer c.mux.mu.Unlock()
	c.onUsage = report
	c.reportUsage()
}

func (c *Conn) reportUsage() {
	if c.onUsage == nil || c.err != nil {
		return
	}
	u := Usage{Bytes: c.unsent + c.pending + c.received - c.passed + c.joined, LacksCredit: c.lacksCredit}
	if err := c.onUsage(u); err != nil {
		c.end(err)
	}
}

// Send queues a copy of data. It blocks while the peer is behind. It returns Err once the call has ended.
func (c *Conn) Send(kind Kind, data []byte) error {
	if kind != Data && len(data) > MaxFrame {
		return fmt.Errorf("%w: the head has %d bytes; the limit is %d", ErrTooLarge, len(data), MaxFrame)
	}
	if len(data) > MaxFrame {
		return c.SendParts(wire.PartsOf(bytes.Clone(data)))
	}
	return c.sendFrame(kind, bytes.Clone(data), len(data))
}

// SendParts is like Send with Data, but queues the parts themselves. They must not be modified afterwards.
func (c *Conn) SendParts(message wire.Parts) error {
	if len(message) == 0 {
		return c.sendFrame(Data, nil, 0)
	}
	size, last := message.Len(), len(message)-1
	for _, part := range message[:last] {
		if err := c.sendFrame(pb.Relayed_KIND_PART, part, size); err != nil {
			return err
		}
	}
	return c.sendFrame(Data, message[last], size)
}

func (c *Conn) sendFrame(kind Kind, data []byte, messageSize int) error {
	defer c.mux.opt.Wake()
	c.mux.mu.Lock()
	defer c.mux.mu.Unlock()
	if c.used >= window {
		c.pending, c.lacksCredit = messageSize, true
		c.reportUsage()
	}
	for c.used >= window && c.err == nil {
		c.changed.Wait()
	}
	if c.err != nil {
		return c.err
	}
	if kind != pb.Relayed_KIND_PART {
		c.pending, c.lacksCredit = 0, false
	}
	c.used += costOf(data)
	c.unsent += costOf(data)
	c.post(kind, data)
	c.reportUsage()
	return c.err
}

// post queues a frame for Mux.Take. Call Options.Wake after unlocking.
func (c *Conn) post(kind Kind, data []byte) {
	c.outbox = append(c.outbox, &pb.Relayed{Token: c.token, Kind: kind, Data: data})
	if !c.hasTurn {
		c.hasTurn = true
		c.mux.turns = append(c.mux.turns, c)
	}
}

// takeFrame returns nil if the call has ended since it got its turn.
func (c *Conn) takeFrame() *pb.Relayed {
	if len(c.outbox) == 0 {
		return nil
	}
	f := c.outbox[0]
	c.outbox[0], c.outbox = nil, c.outbox[1:]
	if usesCredit(f.GetKind()) {
		c.unsent -= costOf(f.GetData())
		c.reportUsage()
	}
	return f
}

func usesCredit(kind Kind) bool {
	return kind == Head || kind == Data || kind == End || kind == pb.Relayed_KIND_PART
}

// receive handles a frame of the peer. It never blocks, so that one call can't stop its Work stream.
func (c *Conn) receive(kind Kind, data []byte) {
	defer c.changed.Broadcast()
	isClosing := kind == pb.Relayed_KIND_CLOSED && !c.mux.isBalancer()
	switch {
	case isClosing && len(data) == 0:
		c.end(io.EOF)
	case isClosing:
		c.end(errors.New(string(data)))
	case kind == pb.Relayed_KIND_CREDIT && c.used-c.unsent < grant:
		c.end(fmt.Errorf("%w: it has given credit for bytes that it has not got", ErrProtocol))
	case kind == pb.Relayed_KIND_CREDIT:
		c.used -= grant
	case !usesCredit(kind):
		c.end(fmt.Errorf("%w: it has sent %v in an open call", ErrProtocol, kind))
	case c.received >= window:
		c.end(fmt.Errorf("%w: it has sent beyond its credit", ErrProtocol))
	case len(data) > MaxFrame, kind == pb.Relayed_KIND_PART && len(data) < MaxFrame:
		c.end(fmt.Errorf("%w: it has sent %v with %d bytes", ErrProtocol, kind, len(data)))
	default:
		c.inbox = append(c.inbox, frame{kind, data})
		c.received += costOf(data)
		c.reportUsage()
	}
}

// Recv blocks until the peer has sent a Head, a whole Data, or End. It returns Err once the call has ended.
func (c *Conn) Recv() (Kind, []byte, error) {
	kind, message, err := c.RecvParts()
	return kind, message.Join(), err
}

// RecvParts is like Recv, but does not join the frames of a message.
func (c *Conn) RecvParts() (Kind, wire.Parts, error) {
	var parts wire.Parts
	for {
		f, mustWake, err := c.nextFrame(len(parts) * MaxFrame)
		if mustWake {
			c.mux.opt.Wake()
		}
		if err != nil {
			return 0, nil, err
		}
		parts = append(parts, f.data)
		if f.kind != pb.Relayed_KIND_PART {
			return f.kind, parts, nil
		}
	}
}

// nextFrame waits for the frame that follows joined bytes of a message.
func (c *Conn) nextFrame(joined int) (f frame, hasGranted bool, err error) {
	c.mux.mu.Lock()
	defer c.mux.mu.Unlock()
	c.joined = joined
	if len(c.inbox) == 0 {
		c.reportUsage()
	}
	for len(c.inbox) == 0 && c.err == nil {
		c.changed.Wait()
	}
	if c.err != nil {
		return frame{}, false, c.err
	}
	f = c.inbox[0]
	c.inbox[0], c.inbox = frame{}, c.inbox[1:]
	c.joined += len(f.data)
	c.passed += costOf(f.data)
	if c.passed >= grant {
		c.passed -= grant
		c.received -= grant
		c.post(pb.Relayed_KIND_CREDIT, nil)
		hasGranted = true
	}
	if c.joined > c.mux.opt.MaxMessage {
		c.end(fmt.Errorf("%w: it has more than %d bytes", ErrTooLarge, c.mux.opt.MaxMessage))
	}
	c.reportUsage()
	return f, hasGranted, c.err
}

// Done is closed when the call has ended: by Close, by the balancer, with its session, or by a fault of the peer.
func (c *Conn) Done() <-chan struct{} { return c.done }

// Err returns why the call has ended, or nil. It is io.EOF if the balancer has passed on the whole answer.
func (c *Conn) Err() error {
	c.mux.mu.Lock()
	defer c.mux.mu.Unlock()
	return c.err
}

// AwaitEnd blocks until the call has ended. It returns nil if the balancer has passed on the whole answer. A worker
// calls it after sending End, and before it reports the result.
func (c *Conn) AwaitEnd() error {
	<-c.done
	if err := c.Err(); !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}

// Close ends the call at this end, and drops its queued frames. The balancer also tells the worker; there, a nil cause
// says that the whole answer was passed on. Only the first Close has an effect.
func (c *Conn) Close(cause error) {
	defer c.mux.opt.Wake()
	c.mux.mu.Lock()
	defer c.mux.mu.Unlock()
	if c.isClosed {
		return
	}
	c.isClosed = true
	if errors.Is(cause, io.EOF) { // it must not pass for an orderly end
		cause = io.ErrUnexpectedEOF
	}
	if !c.mux.isBalancer() || c.mux.isOver {
		c.end(cmp.Or(cause, errClosed))
		return
	}
	c.end(cmp.Or(cause, io.EOF))
	var why []byte
	if !errors.Is(c.err, io.EOF) {
		why = []byte(cmp.Or(c.err.Error(), errClosed.Error()))
	}
	c.post(pb.Relayed_KIND_CLOSED, why)
}

// end frees what the call holds. The first error stays.
func (c *Conn) end(err error) {
	if c.err != nil {
		return
	}
	c.err, c.inbox, c.outbox = err, nil, nil
	delete(c.mux.conns, c.token)
	close(c.done)
	c.changed.Broadcast()
}
