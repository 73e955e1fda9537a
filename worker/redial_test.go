package worker

import (
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
	"reparto/worker/internal/redial"
)

// If the connection recovers late in the reconnect window, the worker must still be able
// to claim its tasks.
func TestRedial_WithinReconnectWindow_DialsOften(t *testing.T) {
	const window = 4 * time.Second
	synctest.Test(t, func(t *testing.T) {
		b := newBalancer(t)
		w := start(t, b, Handlers{"echo": echo}, Options{})
		k := b.awaitRegistration(t)
		k.send(&pb.WorkResponse{Ack: &pb.Ack{ReconnectWindowMs: window.Milliseconds()}})
		time.Sleep(2 * redial.SteadyAfter)
		k.end <- status.Error(codes.Unavailable, "bye")
		lost := time.Now()
		for last := lost; time.Since(lost) < window; last = time.Now() {
			k = b.awaitRegistration(t)
			if wait := time.Since(last); wait > window/redial.DialsPerWindow {
				t.Errorf("waited %v, %v after the break; want at most %v", wait, time.Since(lost), window/redial.DialsPerWindow)
			}
			k.end <- status.Error(codes.Unavailable, "not yet")
		}
		last := time.Now()
		b.awaitRegistration(t).end <- status.Error(codes.Unavailable, "not yet")
		if wait := time.Since(last); wait <= window/redial.DialsPerWindow {
			t.Errorf("waited %v after the window; want the backoff", wait)
		}
		k = b.accept(t)
		w.stop()
		k.closeNormally()
		w.wantNil()
	})
}
