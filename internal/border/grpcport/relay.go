package grpcport

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/api/admission"
	"reparto/internal/engine/dispatch"
	"reparto/internal/wire"
	"reparto/internal/wire/method"
	"reparto/internal/wire/relay"
)

// relayMethod serves an admitted call of a method that is relayed.
func (s *Server) relayMethod(ctx context.Context, name string, stream grpc.ServerStream) error {
	m := &api.RelayedMethod{
		Method: name, Caller: &relayCaller{sender: newSender(stream)}, Window: s.opt.Window, Go: s.events.streams.Go,
		Draining: s.events.draining, DrainTimeout: s.opt.DrainTimeout,
	}
	m.Metadata, _ = metadata.FromIncomingContext(ctx)
	err := s.services.RelayMethod(ctx, m)
	stream.SetTrailer(m.Trailer)
	return err
}

// relayCaller implements api.RelayCaller. gRPC ends the call at any error of RecvMsg but io.EOF.
type relayCaller struct {
	*sender
	batched int // the memory of the messages since the last one that gRPC has freed; only Send uses it
}

// queuedMessageBytes is about what gRPC needs for a queued message, beside its data.
const queuedMessageBytes = 256

func (c *relayCaller) Recv() (wire.Parts, error) {
	var message wire.Parts
	err := c.RecvMsg(&message)
	return message, err
}

func (c *relayCaller) SendHead(head []byte) error {
	header, err := method.DecodeHead(head)
	if err != nil {
		return err
	}
	return c.SendHeader(header)
}

// Send does not wait for each small message, so that gRPC can write several at once. gRPC frees them in order.
func (c *relayCaller) Send(message wire.Parts) error {
	c.batched += message.Len() + queuedMessageBytes
	if c.batched > api.RelayBatchBytes {
		c.batched = 0
		return c.sendAndWait(message)
	}
	return c.ServerStream.SendMsg(&message)
}

// sendAndWait waits until gRPC has freed the message. For a client that does not read, gRPC keeps it even after the
// call's end, and frees none when the connection closes.
func (c *relayCaller) sendAndWait(message wire.Parts) error {
	freed := make(chan struct{})
	var holders atomic.Int32 // the buffers that gRPC has, and this function until SendMsg has returned
	hold := func(n int) {
		if holders.Add(int32(n)) == 0 {
			close(freed)
		}
	}
	c.moved, c.buffered, c.watchAll = func() {}, hold, true
	hold(1)
	err := c.SendMsg(&message)
	hold(-1)
	if err != nil {
		return err
	}
	gone := c.Context().Done()
	if conn := admission.ConnectionOf(c.Context()); conn != nil { // otherwise the memory has no limit
		gone = conn.Closed()
	}
	select {
	case <-freed:
		return status.FromContextError(c.Context().Err()).Err()
	case <-gone:
		return status.FromContextError(cmp.Or(c.Context().Err(), context.Canceled)).Err()
	}
}

// receiveRelayed passes the relayed frames of a worker to their calls.
func receiveRelayed(relays *relay.Mux, frame *pb.WorkRequest) error {
	if n := len(frame.GetRelayed()); n > relay.MaxFrames {
		return api.Invalid("relayed", fmt.Sprintf("has %d entries; a frame holds at most %d", n, relay.MaxFrames))
	}
	relays.Deliver(frame.GetRelayed())
	frame.Relayed = nil // an idle session holds no message
	return nil
}

// sendRelayed sends a frame of relayed calls. Its buffers are not reported, since those count as unsent tasks.
func sendRelayed(stream pb.WorkerService_WorkServer, ses dispatch.Session, relays *relay.Mux) error {
	onBuffered(stream, nil)
	defer onBuffered(stream, ses.Buffered)
	return stream.Send(&pb.WorkResponse{Relayed: relays.Take(relay.TakeBytes)})
}
