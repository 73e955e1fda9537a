//go:build unix

package compat

import (
	"fmt"
	"slices"
	"testing"

	"reparto/client"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// TestTables_SharedWithTheFourthRelease_BothFindAllTasks: that release keeps neither the columns key and manual
// nor the unsettled counts of cold tasks, and has statements for indexes that today's balancer does not need.
func TestTables_SharedWithTheFourthRelease_BothFindAllTasks(t *testing.T) {
	testkit.BeforeRelease(t)
	shareTables(t, "57b4b32f")
}

// TestTables_SharedWithTheFifthRelease_BothFindAllTasks: that release does not keep the column phase, and has
// statements for the indexes by state.
func TestTables_SharedWithTheFifthRelease_BothFindAllTasks(t *testing.T) {
	testkit.BeforeRelease(t)
	shareTables(t, "c1290973")
}

func shareTables(t *testing.T, release string) {
	t.Parallel()
	for name, c := range map[string]struct {
		migrate []string // flags; nil: today's balancer upgrades the tables
		old     []string
	}{
		"with its indexes":      {},
		"without its indexes":   {[]string{"--drop-older-indexes"}, []string{"--migrate", "never"}},
		"it builds its indexes": {[]string{"--drop-older-indexes"}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			old, next, url := released(t, release), today(t), servers.SharedPostgres(t).Database(t)
			start := func(version programs, node string, more ...string) *balancer {
				flags := []string{"--http", "", "--store", url, "--node", node, "--max-warm-tasks", "200"}
				return version.startBalancer(t, anyPort, append(flags, more...)...)
			}
			a := start(old, "a")
			ids := a.enqueueKinds("before")
			if c.migrate != nil {
				p := next.start(t, "client", append([]string{"store", "migrate", url}, c.migrate...)...)
				if p.Exit() != 0 {
					t.Fatal(p.Output())
				}
			}
			b := start(next, "b")
			ids = slices.Concat(ids, a.enqueueKinds("old"), b.enqueueKinds("new"))
			a.wantKinds(3)
			b.wantKinds(3)

			b.Kill() // with counts that it has not settled
			stop(t, a.Process)
			a = start(old, "b", c.old...)
			a.wantKinds(3)
			next.start(t, "worker", "--balancer", a.address)
			for _, id := range ids {
				a.await(id, succeeded)
			}
		})
	}
}

// enqueueKinds enqueues a task with a key, a manual one, and more others than fit into memory. It returns the
// IDs of those that a worker can run.
func (b *balancer) enqueueKinds(prefix string) (ids []string) {
	c := must(client.Dial(b.address))(b.t)
	defer func() { _ = c.Close() }()
	for group := range 3 {
		all := make([]client.DurableTask, 100)
		for i := range all {
			id := fmt.Sprint(prefix, "-", group, "-", i)
			all[i] = client.DurableTask{ID: id, Function: "echo", Payload: []byte("x")}
		}
		for _, e := range c.EnqueueAll(b.t.Context(), all) {
			check(b.t, e.Err)
			ids = append(ids, e.ID)
		}
	}
	b.enqueue(operator, &pb.EnqueueTask{Function: "approve", TaskId: prefix + "-manual", Manual: true})
	b.enqueue(operator, &pb.EnqueueTask{Function: "echo", TaskId: prefix + "-key", Key: "k"})
	return append(ids, prefix+"-key")
}

// wantKinds checks, after so many calls of enqueueKinds,
// the number of tasks with the key, of manual ones, and of those in each state.
func (b *balancer) wantKinds(calls int) {
	b.t.Helper()
	for filter, want := range map[*pb.TaskFilter]int{
		{Key: "k"}: calls, {Manual: true}: calls,
		{State: pb.TaskState_TASK_STATE_SCHEDULED}: calls,
		{State: pb.TaskState_TASK_STATE_QUEUED}:    301 * calls,
	} {
		q, found := &pb.ListTasksRequest{Filter: filter}, 0
		for more := true; more; more = q.GetPageToken() != "" {
			page := must(b.tasks().ListTasks(b.t.Context(), q))(b.t)
			found, q.PageToken = found+len(page.GetTasks()), page.GetNextPageToken()
		}
		if found != want {
			b.t.Errorf("%v: %d tasks, want %d", q, found, want)
		}
	}
}
