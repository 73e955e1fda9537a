//go:build unix

package compat

import (
	"slices"

	pb "reparto/gen/reparto/v1"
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
