package server

import (
	"context"
	"sync/atomic"
	"testing"
	"time"
	"uuid"

	"reparto/client/admin"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
	"reparto/worker"
)

// The store looks for a fresh ID only among the outcomes of the task's own retention.
func TestFunctionDefaults_ChangedBeforeARepeatAtAnotherBalancer_JoinsTheTask(t *testing.T) {
	t.Parallel()
	o := Options{Store: servers.SharedPostgres(t).Database(t)}
	o.Dispatch.StoreLimit, o.Cluster.Lease = time.Minute, time.Minute // a busy machine can stall the database
	a, b := namedBalancer(t, "a", o), namedBalancer(t, "b", o)
	var runs atomic.Int32
	for _, at := range []*linked{a, b} {
		at.work(worker.Handlers{"f": func(context.Context, worker.Task) ([]byte, error) { runs.Add(1); return nil, nil }}, 1)
	}
	req := &pb.RunTaskRequest{Task: &pb.EnqueueTask{Function: "f", TaskId: uuid.NewV7().String(), FreshId: true}}
	for _, step := range []struct {
		at       *linked
		defaults admin.FunctionLimits
	}{
		{b, admin.FunctionLimits{DefaultMaxAttempts: 7, DefaultAttemptTimeout: time.Hour, DefaultRetention: 5 * 24 * time.Hour}},
		{a, admin.FunctionLimits{}},
	} {
		a.setLimits(step.defaults)
		testkit.Eventually(t, "b has the defaults", func() bool { return b.hasLimits(step.defaults) })
		got, err := pb.NewTaskServiceClient(step.at.conn).RunTask(t.Context(), req)
		kept := got.GetTask().GetForgetTime().AsTime().Sub(got.GetTask().GetFinishTime().AsTime())
		if err != nil || got.GetTask().GetMaxAttempts() != 7 || kept != 5*24*time.Hour || runs.Load() != 1 {
			t.Fatalf("%v, %v, after %d runs", got, err, runs.Load())
		}
	}
}
