package grpcport

import (
	"context"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
	"reparto/internal/wire/feature"
)

// write sends outcomes, many per frame, until no more can come.
func (c *clientStream) write() error {
	if err := c.stream.Send(&pb.SubmitStreamResponse{Limits: c.s.clientLimits(c.stream.Context())}); err != nil {
		return err
	}
	var out []api.Answer
	frame := &pb.SubmitStreamResponse{}
	for {
		var err error
		var done bool
		if out, done, err = c.take(out); done {
			return err
		}
		if len(out) == 0 {
			frame.Outcomes = frame.Outcomes[:0]
			if err := c.sends.send(c.stream, frame); err != nil {
				return err
			}
		}
		for rest := out; len(rest) > 0; {
			n := fitting(rest)
			c.fill(frame, rest[:n])
			if err := c.sends.send(c.stream, frame); err != nil {
				return err
			}
			for _, o := range frame.Outcomes {
				*o = pb.StreamOutcome{} // an idle stream must not hold results
			}
			rest = rest[n:]
			c.frameSent()
		}
		clear(out)
	}
}

// take waits for answers and exchanges them for the slice empty. It returns none if a
// heartbeat is due. Once no more answers can come, it returns true and the final status
// of the stream.
func (c *clientStream) take(empty []api.Answer) ([]api.Answer, bool, error) {
	for {
		c.mu.Lock()
		c.sending, c.sendBytes = time.Time{}, 0
		c.countUnread()
		out, over := c.out, c.flights.Len() == 0
		switch {
		case len(out) > 0 || c.beat && !over || c.pinged:
			c.out, c.outBytes, c.sendBytes = empty[:0], 0, c.outBytes
			c.beat, c.pinged = false, false
			c.sending = time.Now()
			c.sent = c.sending
			c.mu.Unlock()
			signal(c.room)
			return out, false, nil
		case over && c.eof:
			c.mu.Unlock()
			return nil, true, nil
		case over && c.draining:
			c.mu.Unlock()
			return nil, true, api.Refuse(dispatch.ErrDraining)
		}
		c.mu.Unlock()
		signal(c.room)
		select {
		case <-c.ready:
		case <-c.stream.Context().Done():
			return nil, true, c.stream.Context().Err()
		}
	}
}

// frameSent restarts the time that countUnread allows for a frame.
func (c *clientStream) frameSent() {
	c.mu.Lock()
	c.sending = time.Now()
	c.mu.Unlock()
}

// fitting returns how many answers fit in a frame. An answer above the size limit gets a
// frame of its own.
func fitting(answers []api.Answer) int {
	size := 0
	for i := range answers {
		size += answers[i].Size()
		if i == dispatch.MaxFrameTasks || (i > 0 && size > dispatch.MaxFrameBytes) {
			return i
		}
	}
	return len(answers)
}

// fill writes answers into a frame. It reuses the frame's messages, which must be empty.
func (c *clientStream) fill(frame *pb.SubmitStreamResponse, answers []api.Answer) {
	had := frame.Outcomes[:cap(frame.Outcomes)]
	frame.Outcomes = frame.Outcomes[:0]
	for i := range answers {
		a := &answers[i]
		var o *pb.StreamOutcome
		if i < len(had) && had[i] != nil {
			o = had[i]
		} else {
			o = &pb.StreamOutcome{}
		}
		c.s.Fill(o, a)
		frame.Outcomes = append(frame.Outcomes, o)
	}
}

func (s *taskService) clientLimits(ctx context.Context) *pb.ClientLimits {
	return &pb.ClientLimits{
		MaxPayloadBytes: int64(s.limits.MaxPayload), MaxMessageBytes: int64(s.maxMessage),
		MaxFrameTasks: dispatch.MaxFrameTasks, MaxInFlight: int32(s.opt.MaxInFlight), ServerId: s.serverID, AnswersHeartbeats: true,
		MaxTimeoutMs: s.limits.MaxTimeout.Milliseconds(), HeartbeatIntervalMs: s.limits.Heartbeat.Milliseconds(),
		Features: feature.Announced(s.Release(ctx)),
	}
}
