package api_test

import (
	"testing"

	"google.golang.org/grpc/codes"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
	"reparto/internal/test/testkit/apitest"
)

func TestEnqueue_BytesInFlightAtLimit_IsRefused(t *testing.T) {
	disk := &apitest.SlowDisk{Begun: make(chan struct{}), Written: make(chan struct{})}
	const limit = 10_000
	h := serveInside(t, dispatch.Options{}, api.Options{MaxEnqueueBytes: limit}, func(d *dispatch.Dispatcher) api.Backend {
		disk.Dispatcher = d
		return disk
	})
	enqueue := func(payload int) <-chan error {
		done := make(chan error, 1)
		go func() {
			_, err := h.tasks.Enqueue(h.ctx, &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{{Function: "f", Payload: make([]byte, payload)}}})
			done <- err
		}()
		return done
	}
	const task = 512 // counted in addition to its payload
	first := enqueue(limit / 2)
	<-disk.Begun
	second := enqueue(limit/2 - 2*task) // reaches the limit exactly
	<-disk.Begun
	wants(t, <-enqueue(1), refused{code: codes.ResourceExhausted, reason: "QUEUE_FULL", retry: true})
	disk.Written <- struct{}{}
	disk.Written <- struct{}{} // either call may have received the first
	for _, done := range []<-chan error{first, second} {
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
	alone := enqueue(2 * limit) // a single call is always accepted
	<-disk.Begun
	disk.Written <- struct{}{}
	if err := <-alone; err != nil {
		t.Errorf("alone: %v", err)
	}
}
