package failover

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
)

// NewStream opens a stream. A balancer answers SubmitStream, WatchTasks and ReadOutput at once: if
// their first response takes too long, they fail with UNAVAILABLE, so that the caller opens another.
// The caller must receive from such a stream, and cancel ctx when it is done with it.
func (c *Conn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	ctx = c.moves.context(ctx)
	switch method {
	case pb.TaskService_SubmitStream_FullMethodName, pb.TaskService_WatchTasks_FullMethodName, pb.TaskService_ReadOutput_FullMethodName:
	case pb.TaskService_StreamCall_FullMethodName: // it is silent until its first piece
		call, err := c.conn.NewStream(ctx, desc, method, opts...)
		if err != nil {
			return nil, err
		}
		return &stream{ClientStream: call, conn: c, method: method, stopLimit: func() {}}, nil
	default:
		return c.conn.NewStream(ctx, desc, method, opts...)
	}
	s := &stream{conn: c, method: method}
	ctx, cancel := context.WithCancel(ctx)
	opening, opened := context.WithCancel(ctx)
	limit := after(afterSilent(int(c.silentStreams.Load())), func() {
		if c.Check(opening); opening.Err() == nil {
			s.silent = true
			cancel()
		}
	})
	s.stopLimit = func() {
		limit.stop(opened)
		opened()
	}
	var err error
	if s.ClientStream, err = c.conn.NewStream(ctx, desc, method, opts...); err != nil {
		return nil, s.opened(err)
	}
	return s, nil
}

// stream is a stream whose refusals are noted, and whose first response may have a time limit.
type stream struct {
	grpc.ClientStream
	conn      *Conn
	method    string
	stopLimit func() // nil after the first response
	silent    bool   // the limit has ended the stream
}

func (s *stream) RecvMsg(m any) error {
	err := s.ClientStream.RecvMsg(m)
	if s.stopLimit != nil {
		return s.opened(err)
	}
	s.conn.noteRefusal(err)
	return err
}

// opened ends the time limit, and returns the error for the caller.
func (s *stream) opened(err error) error {
	s.stopLimit()
	s.stopLimit = nil
	if s.silent {
		s.conn.silentStreams.Add(1)
		return status.Error(codes.Unavailable, "it did not answer in time")
	}
	s.conn.silentStreams.Store(0)
	return s.conn.ended(s.method, err)
}
