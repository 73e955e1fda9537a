//go:build unix

package compat

import (
	"slices"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// TestOutput_OlderBalancerJoins_ReadsTheTasksAndTurnsOutputOff: the older one may adopt any task, and
// would acknowledge no item.
func TestOutput_OlderBalancerJoins_ReadsTheTasksAndTurnsOutputOff(t *testing.T) {
	testkit.BeforeRelease(t)
	t.Parallel()
	old, url := released(t, "2fe0fd13"), servers.SharedPostgres(t).Database(t)
	a := today(t).startBalancer(t, anyPort, "--store", url, "--node", "a")
	tasks := pb.NewTaskServiceClient(a.conn)
	enqueue := func(id string) {
		must(tasks.Enqueue(t.Context(), &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{{TaskId: id, Function: "f"}}}))(t)
	}
	awaitFeature := func(want bool) {
		testkit.Eventually(t, "the feature has changed", func() bool {
			info := must(pb.NewAdminServiceClient(a.conn).GetServerInfo(t.Context(), &pb.GetServerInfoRequest{}))(t)
			return slices.Contains(info.GetFeatures(), "output") == want
		})
	}
	enqueue("t")
	w := testkit.NewEmitter(t, a.conn, "w")
	w.Send(1, "a")
	w.AwaitAck(1)

	b := old.startBalancer(t, anyPort, "--store", url, "--node", "b")
	awaitFeature(false)
	w.Send(2, "b")
	w.Finish(2, nil)
	if got := b.await("t", succeeded); string(got.Result) != "done" {
		t.Errorf("the older balancer reads %v", got)
	}
	enqueue("later")
	if w.AwaitTask(); w.Task.GetTakesOutput() {
		t.Error("a new attempt takes output")
	}
	if _, err := must(tasks.ReadOutput(t.Context(), &pb.ReadOutputRequest{TaskId: "later"}))(t).Recv(); status.Code(err) != codes.Unimplemented {
		t.Errorf("ReadOutput: %v; want a refusal", err)
	}

	stop(t, b.Process)
	awaitFeature(true)
	testkit.ReadOutput(t, a.conn, &pb.ReadOutputRequest{TaskId: "t"}).Want("1:1 a", "1:2 b", "SUCCEEDED")
}
