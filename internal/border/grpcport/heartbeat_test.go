package grpcport

import (
	"testing"
	"testing/synctest"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
)

// TestSubmitStream_TasksInFlight_GetsHeartbeats: they are sent only if tasks are in flight and no other
// frame was sent recently.
func TestSubmitStream_TasksInFlight_GetsHeartbeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const interval = time.Second
		h := serve(t, dispatch.Options{Heartbeat: interval}, api.Options{})
		c := h.client()
		if got := c.limits.GetHeartbeatIntervalMs(); got != interval.Milliseconds() {
			t.Errorf("an interval of %d ms is announced", got)
		}
		frames := make(chan *pb.SubmitStreamResponse, 100)
		go func() {
			defer close(frames)
			for {
				f, err := c.stream.Recv()
				if err != nil {
					return
				}
				frames <- f
			}
		}()
		time.Sleep(5 * interval)
		synctest.Wait()
		if n := len(frames); n != 0 {
			t.Fatalf("%d frames on a stream without tasks", n)
		}
		c.submit(streamTask(1, "nobody", ""))
		heard := time.Now()
		for n := range 5 {
			if f := <-frames; len(f.GetOutcomes()) != 0 {
				t.Fatalf("a heartbeat is %v", f)
			}
			if silence := time.Since(heard); silence > interval || n > 0 && silence < interval/2 {
				t.Errorf("silence for %v, with an interval of %v", silence, interval)
			}
			heard = time.Now()
		}
		c.send(&pb.SubmitStreamRequest{})
		if f := <-frames; len(f.GetOutcomes()) != 0 || time.Since(heard) > 0 {
			t.Errorf("an empty frame got %v after %v, want a heartbeat at once", f, time.Since(heard))
		}
		c.send(&pb.SubmitStreamRequest{CancelNumbers: []uint64{1}})
		if f := <-frames; len(f.GetOutcomes()) != 1 || f.GetOutcomes()[0].GetNumber() != 1 {
			t.Errorf("in place of the outcome: %v", f)
		}
		time.Sleep(5 * interval)
		synctest.Wait()
		if n := len(frames); n != 0 {
			t.Errorf("%d frames after the outcome", n)
		}
	})
}
