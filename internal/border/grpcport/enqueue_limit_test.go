package grpcport

import (
	"context"
	"testing"

	"google.golang.org/grpc/codes"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
)

// slowDisk is a dispatcher whose Enqueue blocks until a value is received from written.
type slowDisk struct {
	*dispatch.Dispatcher
	begun, written chan struct{}
}

func (d *slowDisk) Enqueue(ctx context.Context, _ []dispatch.Enqueuing) {
	d.begun <- struct{}{}
	select {
	case <-d.written:
	case <-ctx.Done():
	}
}

func TestEnqueue_BytesInFlightAtLimit_IsRefused(t *testing.T) {
	disk := &slowDisk{begun: make(chan struct{}), written: make(chan struct{})}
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
	<-disk.begun
	second := enqueue(limit/2 - 2*task) // reaches the limit exactly
	<-disk.begun
	wants(t, <-enqueue(1), refused{code: codes.ResourceExhausted, reason: "QUEUE_FULL", retry: true})
	disk.written <- struct{}{}
	disk.written <- struct{}{} // either call may have received the first
	for _, done := range []<-chan error{first, second} {
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
	alone := enqueue(2 * limit) // a single call is always accepted
	<-disk.begun
	disk.written <- struct{}{}
	if err := <-alone; err != nil {
		t.Errorf("alone: %v", err)
	}
}
