package e2e

import (
	"testing"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// TestOutput_BalancerIsKilled_NothingIsLostOrRepeated: the worker claims its task after a restart, or
// at the adopter, and sends again what was not acknowledged. A reader has had some of that.
func TestOutput_BalancerIsKilled_NothingIsLostOrRepeated(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for name, start := range map[string]func(t *testing.T) (first *balancer, next func() *balancer){
		"restart": func(t *testing.T) (*balancer, func() *balancer) {
			args := []string{"--store", "file:" + t.TempDir()}
			return startBalancer(t, args...), func() *balancer { return startBalancer(t, args...) }
		},
		"adoption": func(t *testing.T) (*balancer, func() *balancer) {
			testkit.Slow(t)
			url := servers.SharedPostgres(t).Database(t)
			adopter := startNode(t, url, "b", "--claim-window", "1m")
			return startNode(t, url, "a"), func() *balancer {
				adopter.WaitLine("tasks adopted")
				return adopter
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			first, next := start(t)
			first.accepts(&pb.EnqueueTask{Function: "f", TaskId: "t"})
			w := testkit.NewEmitter(t, first.conn, "w")
			r := testkit.ReadOutput(t, first.conn, &pb.ReadOutputRequest{TaskId: "t", Follow: true})
			w.Send(1, "a", "b")
			w.AwaitAck(2)
			w.Send(3, "c")
			r.Want("1:1 a", "1:2 b", "1:3 c")
			first.Kill()

			second := next()
			r = testkit.ReadOutput(t, second.conn, &pb.ReadOutputRequest{TaskId: "t", After: r.Position, Follow: true})
			w.Connect(second.conn)
			w.Send(3, "c", "d")
			r.Want("1:4 d")
			w.Finish(4, nil)
			r.Want("SUCCEEDED")
			testkit.ReadOutput(t, second.conn, &pb.ReadOutputRequest{TaskId: "t"}).Want("1:1 a", "1:2 b", "1:3 c", "1:4 d", "SUCCEEDED", "end")
		})
	}
}
