// Package intake delays large messages until there is memory for them.
//
// A gRPC server reads each message completely before its handler runs, and it reads as
// many messages at a time as there are calls. If a message does not fit the flow-control
// window of its stream, the server first increases that window by the size of the
// message. A Gate sits between gRPC and the network and delays these window updates while
// the heap is full. The client then keeps the message, and its call waits until its
// deadline at most. Small messages, heartbeats and cancellations are not delayed.
//
//	g := intake.Open(intake.Options{Limit: 128 << 20, Window: 64 << 10})
//	s := grpc.NewServer(grpc.StaticStreamWindowSize(64 << 10))
//	s.Serve(g.Listener(l))
//	…
//	s.Stop()
//	g.Close()
package intake

import (
	"log/slog"
	"runtime"
	"runtime/metrics"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// Options configures a Gate.
type Options struct {
	// Limit is how many bytes the heap and the admitted large messages may take before
	// further messages wait. A message counts twice, because decoding copies it, but to
	// be admitted it needs at most half the limit: so even the largest message is
	// admitted eventually.
	Limit int
	// Window is the server's flow-control window per stream, in bytes. Messages above
	// this size are large.
	Window int
	// Held returns the bytes that tasks and calls hold. Waiting does not free these, so if the heap has
	// little else, one message at a time is admitted whatever Limit says. Otherwise overdue messages are
	// admitted slowly, so that their calls get an answer. Default: only Limit counts.
	Held func() int
	// Log receives a warning when messages wait for more than 10 s.
	Log *slog.Logger

	heap    func() int // for tests: bytes in the heap
	collect func()     // for tests: the garbage collector
}

const (
	// idleHeap is the heap of a balancer that holds nothing, without the cache of its store.
	idleHeap = 12 << 20
	// stalled is how long an admitted message counts at most, so that a client that
	// announces messages but does not send them cannot block others for longer.
	stalled = 5 * time.Second
	// recheck is the interval at which the heap is checked and collected while messages
	// wait.
	recheck = 50 * time.Millisecond
	// warnEvery is the shortest wait that is logged, and the minimum interval between
	// warnings.
	warnEvery = 10 * time.Second
)

// Gate decides when large messages may be received. It may be used concurrently.
type Gate struct {
	o       Options
	wake    chan struct{} // holds a token when waiting messages may fit
	closing chan struct{}
	running sync.WaitGroup

	mu      sync.Mutex
	known   map[place]*message
	waiting []*message // in order of arrival
	coming  int        // memory that admitted messages will still take, in bytes
	waitLog rate.Sometimes
	lastLet time.Time // when a message was last admitted
}

// place identifies a message: a stream receives one at a time.
type place struct {
	conn   *conn
	stream uint32
}

// message is a large message that has not arrived completely.
type message struct {
	place
	size  int
	let   bool      // admitted; otherwise it waits
	left  int       // bytes still to arrive
	since time.Time // start of the wait, or time of admission
}

// Open returns a Gate. Close it once the server has stopped.
func Open(o Options) *Gate {
	if o.heap == nil {
		o.heap = heapBytes
	}
	if o.collect == nil {
		o.collect = runtime.GC
	}
	g := &Gate{o: o, wake: make(chan struct{}, 1), closing: make(chan struct{}), known: map[place]*message{}}
	g.waitLog.Interval = warnEvery
	g.running.Go(g.run)
	return g
}

// Close waits for the Gate's goroutines. All connections must be closed before.
func (g *Gate) Close() {
	close(g.closing)
	g.running.Wait()
}

// heapBytes returns the size of the heap, including garbage not collected yet.
func heapBytes() int {
	s := [1]metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	metrics.Read(s[:])
	if s[0].Value.Kind() != metrics.KindUint64 {
		return 0 // the metric is gone in this version of Go; admitted messages are still limited
	}
	return int(s[0].Value.Uint64())
}

// admit reports whether a message of n bytes may be received now. If not, the Gate sends
// the window update later.
func (g *Gate) admit(c *conn, stream uint32, n int) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	p := place{c, stream}
	g.drop(p) // the previous message, which is still listed if it was padded
	m := &message{place: p, size: n, left: n, since: time.Now()}
	g.known[p] = m
	c.known.Add(1)
	if len(g.waiting) == 0 && g.fits(m) {
		g.letIn(m)
		return true
	}
	g.waiting = append(g.waiting, m)
	g.signal()
	return false
}

// fits reports whether there is memory for a message. The caller holds g.mu.
func (g *Gate) fits(m *message) bool {
	heap := g.o.heap()
	if g.coming+min(2*m.size, g.o.Limit/2)+heap <= g.o.Limit {
		return true
	}
	overdue := time.Since(m.since) >= stalled && time.Since(g.lastLet) >= time.Second
	return g.coming == 0 && g.o.Held != nil && (heap-g.o.Held() <= g.o.Limit/4+idleHeap || overdue)
}

// letIn marks a message as admitted and counts its memory. The caller holds g.mu.
func (g *Gate) letIn(m *message) {
	m.let, m.since = true, time.Now()
	g.lastLet = m.since
	g.coming += 2 * m.size
}

// arrived records n received bytes of a stream; last is set if the stream ends with them.
func (g *Gate) arrived(c *conn, stream uint32, n int, last bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	m := g.known[place{c, stream}]
	if m == nil || !m.let {
		return
	}
	n = min(n, m.left)
	m.left -= n
	g.coming -= n
	// Up to a window's worth of the message arrived before it was admitted.
	if last || m.left <= g.o.Window {
		g.drop(m.place)
	}
}

// forget removes the message of a stream that has ended.
func (g *Gate) forget(c *conn, stream uint32) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.drop(place{c, stream})
}

// forgetAll removes the messages of a connection that has ended.
func (g *Gate) forgetAll(c *conn) {
	if c.known.Load() == 0 {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for p := range g.known {
		if p.conn == c {
			g.drop(p)
		}
	}
}

// drop removes the message at a place, if there is one. The caller holds g.mu.
func (g *Gate) drop(p place) {
	m := g.known[p]
	if m == nil {
		return
	}
	delete(g.known, p)
	p.conn.known.Add(-1)
	if m.let {
		g.coming -= m.size + m.left
	} else if i := slices.Index(g.waiting, m); i >= 0 {
		g.waiting = slices.Delete(g.waiting, i, i+1)
	}
	g.signal()
}

// signal wakes run if messages wait. The caller holds g.mu.
func (g *Gate) signal() {
	if len(g.waiting) == 0 {
		return
	}
	select {
	case g.wake <- struct{}{}:
	default:
	}
}

// run admits waiting messages as soon as there is memory.
func (g *Gate) run() {
	again := time.NewTimer(recheck)
	defer again.Stop()
	var collected time.Time
	for {
		select {
		case <-g.wake:
		case <-again.C:
		case <-g.closing:
			return
		}
		if g.letInWaiting() {
			continue
		}
		// The heap may be full of garbage.
		if time.Since(collected) >= recheck {
			g.o.collect()
			collected = time.Now()
			if g.letInWaiting() {
				continue
			}
		}
		again.Reset(recheck)
	}
}

// letInWaiting admits the waiting messages that fit. It reports whether none is left.
func (g *Gate) letInWaiting() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.waiting) == 0 {
		return true
	}
	g.giveUpStalled()
	for len(g.waiting) > 0 && g.fits(g.waiting[0]) {
		m := g.waiting[0]
		g.waiting = slices.Delete(g.waiting, 0, 1)
		g.letIn(m)
		g.running.Go(func() { m.conn.open(m.stream, m.size) }) // blocks until the client reads or the connection is closed
	}
	if len(g.waiting) == 0 {
		return true
	}
	if g.o.Log != nil && time.Since(g.waiting[0].since) >= warnEvery {
		g.waitLog.Do(func() {
			g.o.Log.Warn("large messages wait for memory", "waiting", len(g.waiting), "heap", g.o.heap(), "limit", g.o.Limit)
		})
	}
	return false
}

// giveUpStalled removes messages that were admitted long ago and have not arrived. The
// caller holds g.mu.
func (g *Gate) giveUpStalled() {
	now := time.Now()
	for _, m := range g.known {
		if m.let && now.Sub(m.since) >= stalled {
			g.drop(m.place)
		}
	}
}
