package grpcport

import (
	"errors"
	"fmt"
	"slices"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// read receives frames until the client closes its side (io.EOF) or the stream breaks.
func (c *clientStream) read() error {
	var batch []dispatch.Submission
	frame := &pb.SubmitStreamRequest{} // wire.Codec reuses the messages in it
	for {
		if err := c.waitForRoom(); err != nil {
			return err
		}
		if err := c.stream.RecvMsg(frame); err != nil {
			return err
		}
		if n := len(frame.GetTasks()); n > dispatch.MaxFrameTasks {
			return api.Invalid("tasks", fmt.Sprintf("has %d tasks; a frame holds at most %d", n, dispatch.MaxFrameTasks))
		}
		if len(frame.GetTasks())+len(frame.GetCancelNumbers()) == 0 {
			c.set(&c.pinged)
			continue
		}
		var err error
		if batch, err = c.submit(frame.GetTasks(), batch[:0]); err != nil {
			return err
		}
		c.cancel(frame.GetCancelNumbers())
		if err := c.slowDown(); err != nil {
			return err
		}
		clear(batch)
		clearTasks(frame)
	}
}

// penalty is how long the server stops reading from a stream after its caller exceeded
// its own limits, so that a client that does not slow down has little effect on others.
const penalty = 50 * time.Millisecond

func (c *clientStream) slowDown() error {
	if !c.over {
		return nil
	}
	c.over = false
	timer := time.NewTimer(penalty)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-c.stream.Context().Done():
		return c.stream.Context().Err()
	}
}

// clearTasks removes large fields from a frame that will be reused, so that an idle
// stream holds no payloads.
func clearTasks(frame *pb.SubmitStreamRequest) {
	for _, t := range frame.Tasks {
		t.Payload, t.OptionalText, t.Metadata = nil, nil, nil
	}
}

// waitForRoom blocks while MaxInFlight is reached.
func (c *clientStream) waitForRoom() error {
	for {
		c.mu.Lock()
		full := c.flights.Len()+len(c.out) >= c.s.opt.MaxInFlight
		c.mu.Unlock()
		if !full {
			return nil
		}
		select {
		case <-c.room:
		case <-c.stream.Context().Done():
			return c.stream.Context().Err()
		}
	}
}

// submit submits a frame's tasks. An error ends the stream.
func (c *clientStream) submit(tasks []*pb.StreamTask, batch []dispatch.Submission) ([]dispatch.Submission, error) {
	now := time.Now()
	owner := c.caller.Owner()
	granted, refused := c.caller.Take(now, countOrdinary(tasks))
	refused = api.Refuse(refused) // converted once for all tasks
	c.over = refused != nil
	c.mu.Lock()
	batch = slices.Grow(batch, len(tasks))
	for _, f := range tasks {
		if c.flights.Find(f.GetNumber()) != nil {
			c.mu.Unlock()
			return batch, api.Invalid("number", fmt.Sprintf("%d is borne by a task in flight; take another", f.GetNumber()))
		}
		n := len(batch)
		batch = batch[:n+1] // empty: read clears the batch
		t := &batch[n].Task
		err := c.check(t, now, f)
		if !f.GetMethodCall() {
			granted--
			if err == nil && granted < 0 {
				err = refused
			}
		}
		if err == nil && !c.ended {
			err = c.caller.Hold(len(t.Payload))
			c.over = c.over || err != nil
		}
		if err != nil {
			c.refuse(f, err)
			batch[n] = dispatch.Submission{}
			batch = batch[:n]
			continue
		}
		t.Owner, batch[n].Number = owner, f.GetNumber()
		linger := api.Millis(f.GetLingerMs())
		*c.flights.Add(f.GetNumber()) = flight{
			text: f.OptionalText != nil, isCall: f.GetMethodCall(),
			size: uint32(len(t.Payload)), linger: uint16((linger + time.Second - 1) / time.Second),
		}
	}
	c.mu.Unlock()
	for i := range batch {
		c.s.Received(c.stream.Context(), &batch[i].Task)
	}
	c.s.backend.Submit(c, batch)
	for i := range batch {
		if batch[i].Err != nil {
			c.s.JoinUploaded(c, batch[i:i+1])
		}
	}
	c.accepted(batch)
	return batch, nil
}

// countOrdinary returns how many tasks are no method_call.
func countOrdinary(tasks []*pb.StreamTask) (n int) {
	for _, f := range tasks {
		if !f.GetMethodCall() {
			n++
		}
	}
	return n
}

// checkCall validates a method_call, writes it to t, and counts it towards the caller's rate. It counts last, since a
// call that comes back as a plain one would otherwise count twice.
func (c *clientStream) checkCall(t *task.Task, now time.Time, f *pb.StreamTask) error {
	if err := c.shared.Check(t, now, f); err != nil {
		return err
	}
	_, refused := c.caller.Take(now, 1)
	c.over = c.over || refused != nil
	return refused
}

// check validates a task of a frame and the caller's right to it, and writes it to t.
func (c *clientStream) check(t *task.Task, now time.Time, f *pb.StreamTask) error {
	if f.GetMethodCall() {
		return c.checkCall(t, now, f)
	}
	err := c.s.Check(t, now, f, f.OptionalText != nil, api.Millis(f.GetTimeoutMs()), api.Millis(f.GetAttemptTimeoutMs()))
	if linger := api.Millis(f.GetLingerMs()); err == nil && linger != 0 {
		err = c.s.CheckLinger(linger, t.ID)
	}
	if err != nil {
		return err
	}
	return c.caller.MaySubmit(t.Function)
}

// refuse answers a task that is not submitted. The caller holds c.mu.
func (c *clientStream) refuse(f *pb.StreamTask, err error) {
	if !errors.Is(err, api.ErrNeedsPlainCall) {
		err = api.Refuse(err)
		c.s.Refusals.Task(c.stream.Context(), err, 1)
	}
	c.put(api.Answer{Number: f.GetNumber(), TaskID: api.KnownID(f.GetTaskId()), IsMethodCall: f.GetMethodCall(), Err: err})
}

// accepted stores the tickets of a batch and answers refused tasks. If the stream has
// ended meanwhile, it abandons the tickets.
func (c *clientStream) accepted(batch []dispatch.Submission) {
	var late leaving
	var told int // refused tasks to count with c.refused
	c.mu.Lock()
	for i := range batch {
		b := &batch[i]
		f := c.flights.Find(b.Number)
		switch {
		case b.Err != nil:
			if b.Err != c.refusedFor { //nolint:errorlint // only the same value has the same refusal
				c.s.Refusals.Task(c.stream.Context(), c.refused, told)
				c.refusedFor, c.refused, told = b.Err, api.Refuse(b.Err), 0
			}
			told++
			if full, ok := errors.AsType[*dispatch.QueueFullError](b.Err); ok && full.Own {
				c.over = true
			}
			c.put(api.Answer{Number: b.Number, TaskID: b.Task.ID, IsMethodCall: f.isCall, Err: c.refused})
			c.arrive(b.Number, f)
		case c.ended:
			if late == nil {
				late = leaving{}
			}
			if f != nil { // otherwise the outcome has already arrived
				late[f.linger] = append(late[f.linger], b.Ticket)
			}
		case f != nil: // otherwise the outcome has already arrived
			f.ticket = b.Ticket
		}
	}
	c.s.Refusals.Task(c.stream.Context(), c.refused, told)
	answered := len(c.out) > 0
	c.mu.Unlock()
	if answered {
		signal(c.ready)
	}
	c.leave(late)
}

// cancel cancels single tasks and answers them as cancelled.
func (c *clientStream) cancel(numbers []uint64) {
	var tickets []dispatch.Ticket
	c.mu.Lock()
	for _, n := range numbers {
		if f := c.flights.Find(n); f != nil {
			tickets = append(tickets, f.ticket)
			c.put(api.Answer{Number: n, IsMethodCall: f.isCall, Err: api.NoVerdict(&task.Outcome{State: task.Cancelled})})
			c.arrive(n, f)
		}
	}
	c.mu.Unlock()
	if len(tickets) > 0 {
		signal(c.ready)
	}
	c.s.backend.Abandon(c, tickets...)
}
