package redial

import (
	"testing"
	"time"

	pb "reparto/gen/reparto/v1"
)

func TestRedial_LimitsOfAck_AreBounded(t *testing.T) {
	for _, c := range []struct {
		claims, window          int64
		wantLongest, wantWindow time.Duration
	}{
		{0, 0, MaxWait, 0},
		{-1, -1, MaxWait, 0},
		{1, 1, firstWait, time.Millisecond},
		{5000, 1000, 2500 * time.Millisecond, time.Second},
		{1 << 62, 1 << 62, MaxWait, time.Hour},
	} {
		d := New()
		d.Accepted(&pb.Ack{ClaimWindowMs: c.claims, ReconnectWindowMs: c.window})
		if d.longest != c.wantLongest || d.reconnectWindow != c.wantWindow {
			t.Errorf("%d, %d: got %v, %v", c.claims, c.window, d.longest, d.reconnectWindow)
		}
	}
}
