//go:build unix

package compat

import (
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// lastWithoutMerges is 0.9.0.
const lastWithoutMerges = "0fc7295b"

// Each balancer starts beside the previous one, and leaves more delayed tasks than fit into its memory.
func TestMerges_BesideTheLastReleaseWithout_KeepEveryTask(t *testing.T) {
	testkit.BeforeRelease(t)
	t.Parallel()
	old, next := released(t, lastWithoutMerges), today(t)
	url := servers.SharedPostgres(t).Database(t)
	db := must(pgx.Connect(t.Context(), url))(t)
	defer db.Close(t.Context())
	count := func(from string) (n int) {
		check(t, db.QueryRow(t.Context(), "SELECT count(*) FROM "+from).Scan(&n))
		return n
	}
	const withTasks, each = "(SELECT DISTINCT journal FROM reparto.task) j", 30

	var b *balancer
	var ids []string
	for n, step := range []struct {
		version  programs
		journals int // with tasks, once the previous balancer has stopped
	}{
		{old, 1}, {old, 2}, {next, 3},
		{old, 4},  // no merge beside the older release
		{next, 5}, // which makes none itself
		{next, 3},
		{old, 4}, // the way back
	} {
		previous, name := b, fmt.Sprint("container-", n)
		b = step.version.startBalancer(t, anyPort, "--store", url, "--node", name, "--http", "",
			"--lease", "5s", "--max-warm-tasks", "12", "--one-address")
		for i := range each {
			task := &pb.EnqueueTask{TaskId: fmt.Sprint(name, "-", i), Function: "remind", Delay: durationpb.New(24 * testkit.Patience)}
			ids = append(ids, b.enqueue(operator, task).GetTaskId())
		}
		if previous != nil {
			stop(t, previous.Process)
		}
		b.awaitAllTasks(len(ids))
		if got := count(withTasks); got != step.journals {
			t.Fatalf("after the start of %s, %d journals have tasks, want %d", name, got, step.journals)
		}
	}

	if cold := count("reparto.task WHERE shelf IS NOT NULL"); cold < len(ids)/2 {
		t.Errorf("only %d of %d tasks are cold", cold, len(ids))
	}
	old.start(t, "worker", "--balancer", b.address, "--exec", "remind=cat")
	must(b.tasks().CancelTask(b.as(operator), &pb.CancelTaskRequest{TaskId: ids[each]}))(t)
	for _, id := range ids {
		if id == ids[each] {
			b.await(id, pb.TaskState_TASK_STATE_CANCELLED)
			continue
		}
		must(b.tasks().RescheduleTask(b.as(operator), &pb.RescheduleTaskRequest{TaskId: id, Delay: durationpb.New(1)}))(t)
		if task := b.await(id, succeeded); len(task.GetAttempts()) != 1 {
			t.Errorf("%s has %d attempts", id, len(task.GetAttempts()))
		}
	}
}

// awaitAllTasks waits until the balancer holds exactly so many delayed tasks, warm or cold.
func (b *balancer) awaitAllTasks(n int) {
	b.t.Helper()
	testkit.Eventually(b.t, fmt.Sprint("the balancer holds ", n, " tasks"), func() bool {
		info, err := b.admin().GetServerInfo(b.as(operator), &pb.GetServerInfoRequest{})
		return err == nil && int(info.GetScheduled()) == n
	})
}
