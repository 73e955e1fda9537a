//go:build unix

package compat

import (
	"slices"
	"strings"
	"testing"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
)

// dependents returns the IDs of the tasks that name a dependency.
func (b *balancer) dependents(id string) (ids []string) {
	b.t.Helper()
	list := &pb.ListTasksRequest{Filter: &pb.TaskFilter{After: id}}
	for _, task := range must(b.tasks().ListTasks(b.as(operator), list))(b.t).GetTasks() {
		ids = append(ids, task.GetTaskId())
	}
	return ids
}

// wantDependents checks that the index of dependents has each dependency of the tasks.
func (b *balancer) wantDependents(tasks []*pb.EnqueueTask) {
	b.t.Helper()
	for _, task := range tasks {
		for _, dependency := range task.GetAfter().GetTaskIds() {
			if got := b.dependents(dependency); !slices.Contains(got, task.GetTaskId()) {
				b.t.Errorf("the dependents of %s are %q, without %s", dependency, got, task.GetTaskId())
			}
		}
	}
}

func TestUpgrade_GraphOfTheThirdRelease_KeepsItsDependents(t *testing.T) {
	testkit.BeforeRelease(t)
	t.Parallel()
	// A balancer that starts moves the log into the tables.
	for name, restartBy := range map[string]string{
		"only in the log": "", "only in the tables": "598de77a", "lost by the fourth release": "57b4b32f",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			flags := []string{"--http", "", "--store", fileIn(t, t.TempDir())}
			b := released(t, "598de77a").startBalancer(t, anyPort, flags...)
			graph := b.enqueueGraph()
			stop(t, b.Process)
			if restartBy != "" {
				b = released(t, restartBy).startBalancer(t, anyPort, flags...)
				if restartBy == "57b4b32f" && len(b.dependents("first")) > 0 {
					t.Fatal("0.4.0 has kept the dependents, so there is nothing to heal")
				}
				stop(t, b.Process)
			}
			b = today(t).startBalancer(t, anyPort, flags...)
			b.wantDependents(graph)
			b.wantGraphToBeKeptAndRepaired()
		})
	}
}

// enqueueGraph stores a task that waits for two others, "done" and "first".
func (b *balancer) enqueueGraph() []*pb.EnqueueTask {
	b.t.Helper()
	graph := []*pb.EnqueueTask{
		{TaskId: "done", Function: "done"},
		{TaskId: "first", Function: "f"},
		{TaskId: "second", Function: "f", After: &pb.After{TaskIds: []string{"done", "first"}}},
	}
	for _, task := range graph {
		if refusal := b.enqueue(operator, task).GetError(); refusal != nil {
			b.t.Fatal(refusal)
		}
	}
	return graph
}

func (b *balancer) wantGraphToBeKeptAndRepaired() {
	b.t.Helper()
	client := func(line string) (code int, output string) {
		p := today(b.t).start(b.t, "client", append(strings.Fields(line), "--balancer", b.address)...)
		return p.Exit(), p.Output()
	}
	must(b.tasks().CancelTask(b.as(operator), &pb.CancelTaskRequest{TaskId: "first"}))(b.t)
	b.await("second", pb.TaskState_TASK_STATE_CANCELLED)
	w := b.register("done")
	w.answer(w.next(), &pb.TaskResult{})
	b.await("done", succeeded)
	if code, output := client("delete done"); code != 1 || !strings.Contains(output, "second") {
		b.t.Errorf("delete of a needed task: exit code %d: %s", code, output)
	}
	if code, output := client("retry --dependents first"); code != 0 || b.get("second").GetState() != scheduled {
		b.t.Errorf("the dependent is %v after the retry, which ends with %d: %s", b.get("second").GetState(), code, output)
	}
}
