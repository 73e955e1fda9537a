package server

import (
	"strings"
	"testing"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
)

func TestStreamCall_AssignmentIsLostOnItsWay_OnlyALargePayloadFailsAtTheSecondLoss(t *testing.T) {
	for _, c := range []struct {
		size, losses int
		want         string
	}{{100, 5, "= done"}, {1 << 20, 1, "= done"}, {1 << 20, 2, "failed WORKER_LOST"}} {
		simulate(t, func(t *testing.T, at *site) {
			b := at.balancer("a", Options{})
			answer := b.streamCall(t, &pb.SubmitRequest{Function: "f", Payload: make([]byte, c.size)})
			w := testkit.IdleEmitter(t, "w")
			w.RunID = "run"
			w.Connect(b.conn)
			for range c.losses {
				w.AwaitTask()
				w.Disconnect()
				w.Task = nil
				w.Connect(b.conn)
			}
			if c.want == "= done" {
				w.AwaitTask()
				w.Finish(0, nil)
			}
			answer.want(c.want)
			if f := answer.outcome.GetFailure(); f != nil && !strings.Contains(f.GetMessage(), "payload of 1048576 bytes") {
				t.Errorf("the failure says %q", f.GetMessage())
			}
		})
	}
}
