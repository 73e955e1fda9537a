//go:build unix

package compat

import (
	"strings"
	"testing"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// TestSharedStore_BalancerWithoutStacks_ReadsAndRetriesTheTask: that balancer drops the stacks when
// it writes the task, and must leave the messages.
func TestSharedStore_BalancerWithoutStacks_ReadsAndRetriesTheTask(t *testing.T) {
	testkit.BeforeRelease(t)
	t.Parallel()
	release, url := released(t, "2fe0fd13"), servers.SharedPostgres(t).Database(t)
	flags := []string{"--http", "", "--store", url, "--lease", "30s", "--node"}
	next := today(t).startBalancer(t, anyPort, append(flags, "next")...)
	old := release.startBalancer(t, anyPort, append(flags, "old")...)
	message := strings.Repeat("long ", 100) // it is stored beside the stack
	fail := func(at *balancer) {
		w := at.register("f")
		defer w.leave()
		w.answer(w.next(), failure(message, false))
		at.await("a", failed)
	}
	want := func(at *balancer, attempts int, hasStack bool) {
		t.Helper()
		task := at.get("a")
		for _, a := range task.GetAttempts() {
			if f := a.GetFailure(); f.GetMessage() != message || (f.GetStack() != "") != hasStack {
				t.Errorf("attempt %d has the failure %v", a.GetAttempt(), f)
			}
		}
		if len(task.GetAttempts()) != attempts {
			t.Errorf("%d attempts, want %d", len(task.GetAttempts()), attempts)
		}
	}
	next.enqueue(operator, &pb.EnqueueTask{Function: "f", TaskId: "a"})
	fail(next)
	want(next, 1, true)
	want(old, 1, false)
	must(old.tasks().RetryTask(t.Context(), &pb.RetryTaskRequest{TaskId: "a"}))(t)
	fail(old)
	want(next, 2, false)
}
