package textport

import (
	"context"
	"sync"
	"time"
)

// sendQueue holds the replies that are to be written to a client, and limits its
// unanswered tasks. A task counts from reserve until settle, so the limit covers both
// tasks at the balancer and results that the client has not read.
type sendQueue struct {
	maxTasks, maxBytes int
	// wake receives a value when take may return something new, room when reserve may
	// succeed.
	wake, room chan struct{}

	mu      sync.Mutex
	replies []reply
	next    int // replies[next:] are waiting
	// owed is the number of tasks that are reserved but not settled, bytes the size of
	// their data.
	owed, bytes int
	writing     int  // how many of the owed results were taken and are being written
	many        bool // the client sent a task while another had no result yet
	noInput     bool // reserve will not be called again
}

func newSendQueue(o *Options) sendQueue {
	return sendQueue{
		maxTasks: o.MaxInFlight, maxBytes: o.MaxInFlightBytes,
		wake: make(chan struct{}, 1), room: make(chan struct{}, 1),
	}
}

// reserve waits until there is room for a task of size bytes. It returns false if ctx
// ends first. Only one goroutine may call it.
func (b *sendQueue) reserve(ctx context.Context, size int) bool {
	for {
		b.mu.Lock()
		if ctx.Err() == nil && (b.owed == 0 || b.owed < b.maxTasks && b.bytes+size <= b.maxBytes) {
			b.owed++
			b.bytes += size
			// A client with one task at a time may receive its result and send the next
			// task before settle is called. That must not count as several tasks.
			b.many = b.many || b.owed-b.writing > 1
			b.mu.Unlock()
			return true
		}
		b.mu.Unlock()
		select {
		case <-b.room:
		case <-ctx.Done():
			return false
		}
	}
}

// put adds the reply to a reserved task. It does not block.
func (b *sendQueue) put(p reply) {
	b.mu.Lock()
	b.replies = append(b.replies, p)
	b.mu.Unlock()
	signal(b.wake)
}

// States returned by take.
const (
	sendQueueReply = iota
	sendQueueEmpty // wait for wake
	sendQueueDone  // nothing is owed and no more tasks will come
)

// take removes the first waiting reply. It also returns how many replies were waiting.
// The caller must settle the reply.
func (b *sendQueue) take() (p reply, waiting, state int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	waiting = len(b.replies) - b.next
	switch {
	case waiting > 0:
		p = b.replies[b.next]
		b.writing++
		b.replies[b.next] = reply{}
		if b.next++; b.next == len(b.replies) {
			b.replies, b.next = b.replies[:0], 0
		}
		return p, waiting, sendQueueReply
	case b.noInput && b.owed == 0:
		return p, 0, sendQueueDone
	}
	return p, 0, sendQueueEmpty
}

// settle records that p was written or will never be written.
func (b *sendQueue) settle(p *reply) {
	b.mu.Lock()
	b.owed--
	b.writing--
	b.bytes -= p.size
	b.mu.Unlock()
	signal(b.room)
}

// discard takes and settles all waiting and outstanding replies, and returns their
// number. It blocks until closeInput has been called and all replies have arrived.
func (b *sendQueue) discard() (n int) {
	for {
		switch p, _, state := b.take(); state {
		case sendQueueReply:
			b.settle(&p)
			n++
		case sendQueueEmpty:
			<-b.wake
		case sendQueueDone:
			return n
		}
	}
}

// closeInput records that no more tasks will come.
func (b *sendQueue) closeInput() {
	b.mu.Lock()
	b.noInput = true
	b.mu.Unlock()
	signal(b.wake)
}

func (b *sendQueue) inputClosed() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.noInput
}

// pipelined reports whether the client has ever sent a task before the result of the
// previous one was being written.
func (b *sendQueue) pipelined() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.many
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// paceUpTo is the number of waiting replies above which RESULT lines are sent without a
// pause.
const paceUpTo = 64

// pace keeps a minimum time between RESULT lines.
//
// Old clients treat the data of one recv as one message. A client with a single task in
// progress expects a single message, so it needs no pause. A client that has sent
// several tasks would lose all but the first of the results that arrive together.
//
// The adapter can't see whether a client has read the last result. But a program that
// waits in recv needs only microseconds to call it again, so a millisecond is enough.
// Slower clients also lost results with the old balancer.
//
// The pause limits the rate. It is therefore left out while more than paceUpTo replies
// are waiting: only clients that split their input into lines ever worked at such a
// rate.
type pace struct {
	gap  time.Duration // zero or negative: none
	last time.Time
}

// wait blocks until the next line may be written, or ctx ends.
func (p *pace) wait(ctx context.Context, pipelined bool) {
	if !pipelined || p.gap <= 0 {
		return
	}
	left := p.gap - time.Since(p.last)
	if left <= 0 {
		return
	}
	timer := time.NewTimer(left)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}

func (p *pace) wrote() { p.last = time.Now() }
