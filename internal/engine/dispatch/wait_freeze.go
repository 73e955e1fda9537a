package dispatch

import (
	"context"
	"time"

	"reparto/internal/core/task"
)

// FreezeTime is how long FreezeTasks freezes a task, in case its cancellation never comes.
const FreezeTime = 2 * time.Minute

// FreezeTasks keeps tasks that are about to be cancelled from being released by the end of others: of
// their dependencies, or of earlier ones of their keys. It ignores the tasks of other balancers.
func (d *Dispatcher) FreezeTasks(ctx context.Context, tasks []task.Record) error {
	var others []string
	freezeWarm := func(id string) bool {
		ref, warm := d.state.Find(id)
		if warm {
			d.state.FreezeForCancel(d.now(), ref, d.now().Add(FreezeTime))
			d.waits.Freeze(waitKey(ref), time.Now().Add(FreezeTime))
			if run, _ := d.state.RunInfo(ref); run.Open > 0 || run.Parent.CleanUp {
				d.alerts.freeze(id, time.Now().Add(FreezeTime))
			}
		}
		return warm
	}
	d.mu.Lock()
	for i := range tasks {
		if !freezeWarm(tasks[i].ID) && d.state.Cold() > 0 {
			others = append(others, tasks[i].ID)
		}
	}
	d.settle()
	d.mu.Unlock()
	if len(others) == 0 {
		return nil
	}
	stored, err := d.lookups.GetMany(ctx, others) // another balancer sends only the IDs
	if err != nil {
		return &StoreError{err}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for i := range stored {
		if !freezeWarm(stored[i].ID) {
			d.state.Pager.FreezeStored(&stored[i], d.now().Add(FreezeTime))
			if run := stored[i].Run(); run.Dormant && (run.Open > 0 || run.Parent.CleanUp) {
				d.alerts.freeze(stored[i].ID, time.Now().Add(FreezeTime))
			}
		}
	}
	d.settle()
	return nil
}
