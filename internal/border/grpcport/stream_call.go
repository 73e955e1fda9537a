package grpcport

import (
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/wire/loop"
)

// StreamCall sends the pieces of a task's answer and its outcome, unless the client leaves.
//
// The send limit applies only after the call's timeout. A client's library opens its window again only when its
// program has read a good part of it, so a slow reader looks like one that has stopped.
func (s *taskService) StreamCall(req *pb.SubmitRequest, stream grpc.ServerStreamingServer[pb.StreamCallResponse]) error {
	s.events.preventRepeat(stream.Context(), req)
	interrupted := make(chan error, 1)
	var deadline atomic.Pointer[time.Time] // set before the first send
	o := api.StreamOptions{
		Interrupt:   func(err error) { interrupted <- err },
		SetDeadline: func(t time.Time) { deadline.Store(&t) },
	}
	whenBlocked := func() error {
		if time.Now().Before(*deadline.Load()) {
			return nil
		}
		return api.UnreadAtTimeout()
	}
	return s.sendUntil(stream, interrupted, whenBlocked, func(sends *sendWatch) error {
		paced := newPacedStream(stream)
		return s.ServeStreamCall(stream.Context(), req, o, func(m *pb.StreamCallResponse) error { return sends.send(paced, m) })
	})
}

// pacedStream sends a message only when gRPC has written the one before. gRPC would take 64 KiB for a client that does
// not read, and keep them after the end of the call, where neither the account nor the balancer can free them.
type pacedStream struct {
	grpc.ServerStream
	unwritten atomic.Int32 // buffers
	written   chan struct{}
}

func newPacedStream(stream grpc.ServerStream) *pacedStream {
	p := &pacedStream{ServerStream: stream, written: make(chan struct{}, 1)}
	watchSmallBuffers(stream)
	onBuffered(stream, func(n int) {
		if p.unwritten.Add(int32(n)) == 0 {
			loop.Wake(p.written)
		}
	})
	return p
}

// SendMsg implements grpc.ServerStream.
func (p *pacedStream) SendMsg(message any) error {
	for p.unwritten.Load() > 0 {
		select {
		case <-p.written:
		case <-p.Context().Done():
			return status.FromContextError(p.Context().Err()).Err()
		}
	}
	return p.ServerStream.SendMsg(message)
}
