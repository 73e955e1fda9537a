package grpcport

import (
	"io"
	"sync"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/api/admission"
	"reparto/internal/engine/account"
	"reparto/internal/engine/dispatch"
	"reparto/internal/wire/table"
)

// clientStream is one SubmitStream call: its tasks in flight, and the outcomes to be
// sent. The reader submits tasks, the backend calls Done, and the writer sends the
// outcomes.
type clientStream struct {
	s      *taskService
	stream pb.TaskService_SubmitStreamServer
	sends  *sendWatch
	caller *admission.Caller
	shared *api.SharedStream
	over   bool          // the last frame exceeded the caller's own limits; used by the reader only
	ready  chan struct{} // holds a token when there may be outcomes to send
	room   chan struct{} // holds a token when more tasks may be in flight
	slow   chan struct{} // holds a token when too many outcomes wait for the client

	mu       sync.Mutex
	flights  table.Of[flight] // by the client's task numbers
	out      []api.Answer
	outBytes int
	// unread is the memory of out, and of the sendBytes that the writer has taken from there.
	unread    account.Holding
	sendBytes int
	// The backend's last error and its refusal: under load many tasks are refused with
	// the same error, which is then converted only once.
	refusedFor, refused error
	eof                 bool      // the client sends no more tasks
	draining            bool      // the balancer accepts no more tasks
	ended               bool      // the stream has ended; outcomes are dropped
	sending             time.Time // start of the current Send; zero if there is none
	sent                time.Time // start of the last Send
	beat                bool      // the writer must send a heartbeat
	pinged              bool      // the client has sent an empty frame; the writer must send any
}

// flight is an unfinished task.
type flight struct {
	ticket dispatch.Ticket
	size   uint32 // of the payload; gRPC messages are below 4 GiB
	text   bool   // the client sent text and expects text
	isCall bool   // StreamTask.method_call
	linger uint16 // how long the task goes on if the stream breaks, in seconds
}

// taskService adds the streaming calls to api.Tasks.
type taskService struct {
	*api.Tasks
	backend    api.Submitter
	maxMessage int
	account    *account.Account // may be nil
	limits     dispatch.Limits
	opt        Options
	events     *lifecycle
	serverID   string // identifies this run of the balancer
}

func (s *taskService) SubmitStream(stream pb.TaskService_SubmitStreamServer) error {
	c := &clientStream{
		s: s, stream: stream, caller: admission.From(stream.Context()), shared: s.NewSharedStream(stream.Context()),
		sends: startSendWatch(stream, s.limits.SendLimit),
		ready: make(chan struct{}, 1), room: make(chan struct{}, 1), slow: make(chan struct{}, 1), sent: time.Now(),
	}
	c.unread = s.account.Open(account.Responses, c.caller.Owner())
	read, wrote := make(chan error, 1), make(chan error, 1)
	s.events.run(stream.Context(), read, c.read)
	s.events.run(stream.Context(), wrote, c.write)
	defer c.abandonAll()
	// Only returning from this method ends a Send that blocks.
	every := max(min(s.limits.SendLimit/4, s.limits.Heartbeat/4), time.Millisecond)
	c.sends.ticker.Reset(every)
	defer c.sends.ticker.Stop()
	draining := s.events.draining
	for {
		select {
		case err := <-read:
			if err != io.EOF {
				return err
			}
			c.set(&c.eof)
			read = nil
		case err := <-wrote:
			return err
		case <-c.slow: // the writer may be blocked in a Send, so it cannot report this
			return api.Refuse(api.ErrSlowConsumer)
		case <-draining:
			c.set(&c.draining)
			draining = nil
		case <-c.sends.ticker.C:
			if c.sends.blocked() {
				return api.Refuse(dispatch.ErrSendBlocked)
			}
			c.keepAlive(s.limits.Heartbeat - every)
		}
	}
}

func (c *clientStream) set(flag *bool) {
	c.mu.Lock()
	*flag = true
	c.mu.Unlock()
	signal(c.ready)
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// keepAlive makes the writer send an empty frame if tasks are in flight and no frame has
// been sent for that long.
func (c *clientStream) keepAlive(silence time.Duration) {
	c.mu.Lock()
	due := c.flights.Len() > 0 && c.sending.IsZero() && time.Since(c.sent) >= silence
	c.beat = due
	c.mu.Unlock()
	if due {
		signal(c.ready)
	}
}

// abandonAll withdraws from all tasks in flight when the stream ends. Those that do not
// linger are cancelled.
func (c *clientStream) abandonAll() {
	c.mu.Lock()
	c.ended = true
	c.unread.Release()
	bytes := 0
	left := make(leaving, 1)
	left[0] = make([]dispatch.Ticket, 0, c.flights.Len())
	for _, f := range c.flights.All() {
		left[f.linger] = append(left[f.linger], f.ticket)
		bytes += int(f.size)
	}
	c.caller.Release(c.flights.Len(), bytes)
	c.mu.Unlock()
	c.leave(left)
}

// leaving has the tasks of a stream that has ended, by how long they linger, in seconds.
type leaving map[uint16][]dispatch.Ticket

func (c *clientStream) leave(left leaving) {
	for linger, tickets := range left {
		if linger == 0 {
			c.s.backend.Abandon(c, tickets...)
		} else {
			c.s.backend.Linger(c, time.Duration(linger)*time.Second, tickets...)
		}
	}
}

// arrive removes a task that has its outcome. The caller holds c.mu.
func (c *clientStream) arrive(number uint64, f *flight) {
	if !c.ended { // otherwise abandonAll has released all tasks
		c.caller.Release(1, int(f.size))
	}
	c.flights.Remove(number)
}

// Done implements dispatch.Waiter. It wakes the writer once for all outcomes.
func (c *clientStream) Done(finished []dispatch.Finished) {
	c.mu.Lock()
	for i := range finished {
		d := &finished[i]
		if f := c.flights.Find(d.Number); f != nil && !c.ended {
			err := api.Refuse(d.Err)
			if err != nil {
				c.s.Refusals.Task(c.stream.Context(), err, 1)
			}
			c.put(api.Answer{
				Number: d.Number, TaskID: d.TaskID, Outcome: d.Outcome, Text: f.text, IsMethodCall: f.isCall, Err: err,
			})
			c.arrive(d.Number, f)
		}
	}
	c.mu.Unlock()
	signal(c.ready)
}

// put queues an answer for the writer. The caller holds c.mu, and wakes the writer after
// the last answer.
func (c *clientStream) put(a api.Answer) {
	c.out = append(c.out, a)
	c.outBytes += a.Size()
	if c.countUnread() || c.outBytes > c.s.opt.MaxOutbox {
		signal(c.slow)
	}
}

// unreadStep is the unit in which unread outcomes are counted, so that small ones cost no booking.
const unreadStep = 64 << 10

// countUnread updates c.unread. It reports whether the client must give that memory up, since there is no
// more, and it has read nothing for a second. The caller holds c.mu.
func (c *clientStream) countUnread() (tooSlow bool) {
	if c.ended {
		return false
	}
	bytes := (c.outBytes + c.sendBytes) / unreadStep * unreadStep
	c.unread.Overdraw(bytes)
	return bytes > dispatch.MaxFrameBytes && c.s.account.Full() && !c.sending.IsZero() && time.Since(c.sending) >= time.Second
}
