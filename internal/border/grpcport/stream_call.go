package grpcport

import (
	"time"

	"google.golang.org/grpc"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
)

// minPieceLimit is the least send limit of StreamCall. Its caller may work on each piece before it reads the next, and
// its library opens the window again only after many of them.
const minPieceLimit = time.Minute

// StreamCall sends the pieces of a task's answer and its outcome, unless the client leaves or stops reading.
func (s *taskService) StreamCall(req *pb.SubmitRequest, stream grpc.ServerStreamingServer[pb.StreamCallResponse]) error {
	interrupted := make(chan error, 1)
	o := api.StreamOptions{Interrupt: func(err error) { interrupted <- err }}
	limit := max(s.limits.SendLimit, minPieceLimit)
	return s.sendUntil(stream, limit, interrupted, func(sends *sendWatch) error {
		return s.ServeStreamCall(stream.Context(), req, o, func(m *pb.StreamCallResponse) error { return sends.send(stream, m) })
	})
}
