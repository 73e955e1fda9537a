package grpcport

import (
	"io"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
)

// EnqueueStream answers one batch after another, like Enqueue.
func (s *taskService) EnqueueStream(stream pb.TaskService_EnqueueStreamServer) error {
	sends := startSendWatch(stream, s.limits.SendLimit)
	defer sends.ticker.Stop()
	between := make(chan struct{}, 1) // holds a token between a response and the next request
	ended := make(chan error, 1)
	s.events.run(stream.Context(), ended, func() error { return s.enqueueBatches(stream, sends, between) })
	var mayEnd chan struct{}
	for draining := s.events.draining; ; {
		select {
		case err := <-ended:
			return err
		case <-draining:
			draining, mayEnd = nil, between
		case <-mayEnd:
			return api.Refuse(dispatch.ErrDraining)
		case <-sends.ticker.C:
			if sends.blocked() {
				return api.Refuse(dispatch.ErrSendBlocked)
			}
		}
	}
}

// enqueueBatches serves the stream. It stores a batch only while it has the token of between.
func (s *taskService) enqueueBatches(stream pb.TaskService_EnqueueStreamServer, sends *sendWatch, between chan struct{}) error {
	req := &pb.EnqueueStreamRequest{} // wire.Codec reuses the messages in it
	for answer := (&pb.EnqueueStreamResponse{}); ; {
		if err := sends.send(stream, answer); err != nil {
			return err
		}
		between <- struct{}{}
		if err := stream.RecvMsg(req); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		select {
		case <-between:
		default:
			return api.Refuse(dispatch.ErrDraining)
		}
		resp, err := s.Enqueue(stream.Context(), &pb.EnqueueRequest{Tasks: req.Tasks, Shared: req.Shared})
		if err != nil {
			return err
		}
		for _, t := range req.Tasks {
			t.Reset() // an idle stream holds no payloads
		}
		answer = &pb.EnqueueStreamResponse{Results: resp.Results}
	}
}
