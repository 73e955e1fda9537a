package grpcport

import (
	"google.golang.org/grpc"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
)

// WatchTasks sends changes until the client leaves or stops reading.
func (s *taskService) WatchTasks(req *pb.WatchTasksRequest, stream grpc.ServerStreamingServer[pb.WatchTasksResponse]) error {
	return s.sendAll(stream, func(sends *sendWatch) error {
		return s.Watch(stream.Context(), req, func(m *pb.WatchTasksResponse) error { return sends.send(stream, m) })
	})
}

// sendAll calls run, and returns with it or once one of its sends is blocked.
func (s *taskService) sendAll(stream grpc.ServerStream, run func(*sendWatch) error) error {
	return s.sendUntil(stream, nil, func() error { return api.Refuse(dispatch.ErrSendBlocked) }, run)
}

// sendUntil is like sendAll, but a send stays blocked for as long as whenBlocked returns no error. It also returns
// with an error from interrupted.
func (s *taskService) sendUntil(
	stream grpc.ServerStream, interrupted <-chan error, whenBlocked func() error, run func(*sendWatch) error,
) error {
	sends := startSendWatch(stream, s.limits.SendLimit)
	defer sends.ticker.Stop()
	ended := make(chan error, 1)
	s.events.run(stream.Context(), ended, func() error { return run(sends) })
	for {
		select {
		case err := <-ended:
			return err
		case err := <-interrupted:
			return err
		case <-sends.ticker.C:
			if !sends.blocked() {
				continue
			}
			if err := whenBlocked(); err != nil {
				return err
			}
		}
	}
}
