package balance

import (
	"slices"

	"reparto/internal/core/task"
)

// setTag makes t a request that belongs to a session of the worker with this tag.
func setTag(t *task.Task, tag string) {
	t.Request, t.Metadata, t.Stream = task.Tagged, map[string]string{task.WorkerTagKey: tag}, task.StreamAwaited
	t.RunAtMostOnce()
}

// waitingFor returns the IDs of the tasks that are queued for a worker, in ascending order.
func waitingFor(t *target) (ids []string) {
	for l := range t.lanes {
		for e := range l.tasks {
			ids = append(ids, e.task.ID)
		}
	}
	slices.Sort(ids)
	return ids
}
