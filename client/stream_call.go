package client

import (
	"context"
	"errors"
	"iter"
	"sync"

	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	"reparto/internal/wire/callwait"
	"reparto/internal/wire/stopped"
)

// Stream is a call whose answer comes piece by piece; see Client.Stream. Use it from one goroutine.
type Stream struct {
	client *Client
	ctx    context.Context
	task   Task

	state streamState
	out   Outcome // valid in streamEnded, like err
	err   error
}

type streamState int

const (
	streamUnread streamState = iota
	streamReading
	streamEnded
)

// Stream returns a call that streams what its handler emits; see worker.Emit. Nothing is stored. The task is
// submitted when the loop over Pieces begins, or by Result.
//
//	s := c.Stream(ctx, client.Task{Function: "chat", Payload: prompt})
//	for piece, err := range s.Pieces() {
//		if err != nil {
//			return err
//		}
//		os.Stdout.Write(piece)
//	}
//	out, err := s.Result()
//
// Until the first piece, the task is retried, and submitted again, as by Submit. After it, the task never starts
// again, even if it is Idempotent. Timeout covers the whole answer. ID and Linger are refused, since no second call
// could join this one. A stream does not count towards WithMaxInFlight.
func (c *Client) Stream(ctx context.Context, t Task) *Stream {
	return &Stream{client: c, ctx: ctx, task: t}
}

// Pieces submits the task, and yields the data of each Emit of its handler, once and in order. The caller may keep a
// piece. Leaving the loop cancels the task. A slow loop slows the handler, and no other call. The call's Timeout
// also limits the loop.
//
// The answer is whole only if the loop ends without an error. An error is the loop's last item, and is one of those
// of Submit. Its reason is STREAM_BROKEN if pieces are missing or the connection broke after the first one.
// A Stream can be read once: a second loop gets an error.
//
// A piece may end in the middle of a character, if the handler cuts text there.
func (s *Stream) Pieces() iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		if s.state != streamUnread {
			yield(nil, errStreamInUse("the stream has been read already: call Stream again for another task"))
			return
		}
		s.read(func(piece []byte) bool { return yield(piece, nil) })
		if s.err != nil && !errors.Is(s.err, errStreamLeft) {
			yield(nil, s.err)
		}
	}
}

// Result returns the task's result after the loop over Pieces, or the error that ended that loop. If the loop was left
// early, the error has reason CANCELLED. Without a loop, Result submits the task and drops its pieces.
func (s *Stream) Result() (Outcome, error) {
	if s.state == streamUnread {
		s.read(func([]byte) bool { return true })
	}
	if s.state == streamReading {
		return Outcome{}, errStreamInUse("the stream has no result yet: call Result after the loop over Pieces")
	}
	return s.out, s.err
}

// read makes the call, and passes its pieces to take until that returns false.
func (s *Stream) read(take func([]byte) bool) {
	s.state, s.err = streamReading, errStreamLeft // that error stays if take panics
	defer func() { s.state = streamEnded }()
	c, t := s.client, s.task
	if s.ctx.Err() != nil {
		s.err = errContext(s.ctx, "")
		return
	}
	c.opt.prepare(s.ctx, &t)
	if c.opt.tracer != nil {
		finish := t.trace(s.ctx, &c.opt, func(Outcome, error) {})
		defer func() { finish(s.out, s.err) }()
	}
	if err := t.checkStream(); err != nil {
		s.err = err
		return
	}
	end := sync.OnceFunc(callwait.Begin(s.ctx, t.Function))
	defer end()
	s.out, s.err = newStreamCall(c, &t, func(piece []byte) bool {
		end() // the task has a slot
		return take(piece)
	}).run(s.ctx)
	s.err = stopped.Note(s.ctx, s.err) // the task expires at the deadline of the context
}

// checkStream rejects a task that can't stream.
func (t *Task) checkStream() error {
	switch {
	case t.ID != "":
		return t.invalid(reason.TaskID, "a call that streams can't have an ID, since no second call could join it: "+
			"leave ID empty, or enqueue the task and read its Output")
	case t.Linger != 0:
		return t.invalid(reason.Linger, "a call that streams can't linger, since it ends with its connection: "+
			"leave Linger 0, or enqueue the task and read its Output")
	}
	return t.check()
}

// errStreamLeft is the result of a Stream whose loop was left before its end.
var errStreamLeft error = &Error{
	Code: codes.Canceled, Reason: string(reason.Cancelled), cause: context.Canceled,
	Message: "the task was cancelled, since the loop over its pieces was left before their end",
}

func errStreamInUse(message string) error {
	return &Error{Code: codes.FailedPrecondition, Reason: string(reason.Options), Message: message}
}
