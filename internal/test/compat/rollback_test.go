//go:build unix

package compat

import (
	"strings"
	"testing"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

func TestRollback_TaskThatAReleaseCannotRead_KeepsItFromStartingUntilDeleted(t *testing.T) {
	testkit.BeforeRelease(t)
	t.Parallel()
	url := servers.SharedPostgres(t).Database(t)
	flags := []string{"--http", "", "--store", url, "--node", "a"}
	wantList := func(commit string, tasks int) {
		t.Helper()
		b := released(t, commit).startBalancer(t, anyPort, flags...)
		if got := must(b.tasks().ListTasks(t.Context(), &pb.ListTasksRequest{}))(t).Tasks; len(got) != tasks {
			t.Errorf("%s lists %v, want %d tasks", commit, got, tasks)
		}
		stop(t, b.Process)
	}
	next := today(t).startBalancer(t, anyPort, flags...)
	next.enqueue(operator, &pb.EnqueueTask{Function: "f", TaskId: "plain"})
	stop(t, next.Process)
	wantList("2fe0fd13", 1)

	next = today(t).startBalancer(t, anyPort, flags...)
	next.enqueue(operator, &pb.EnqueueTask{Function: "f", TaskId: "join", After: &pb.After{TaskIds: []string{"plain"}}})
	must(next.tasks().CancelTask(t.Context(), &pb.CancelTaskRequest{TaskId: "join"}))(t)
	stop(t, next.Process)
	migrate := func() {
		t.Helper()
		if p := today(t).start(t, "client", "store", "migrate", url); p.Exit() != 0 {
			t.Fatal(p.Output())
		}
	}
	for range 2 { // a survey changes nothing while the task is stored
		old := released(t, "2fe0fd13").start(t, "balancer", append(flags, "--grpc", anyPort, "--legacy-clients", "", "--legacy-workers", "")...)
		if code := old.Exit(); code != 1 || !strings.Contains(old.Output(), "use a newer balancer") {
			t.Fatalf("exit code %d: %s", code, old.Output())
		}
		migrate()
	}
	wantList("598de77a", 2)

	next = today(t).startBalancer(t, anyPort, flags...)
	if p := today(t).start(t, "client", "delete", "--balancer", next.address, "join"); p.Exit() != 0 {
		t.Fatal(p.Output())
	}
	stop(t, next.Process)
	migrate()
	wantList("2fe0fd13", 1)
}
