package dispatch

import (
	"context"
	"time"

	"reparto/internal/core/task"
)

// HoldTime is how long HoldTasks holds a task, in case its cancellation never comes.
const HoldTime = 2 * time.Minute

// HoldTasks keeps tasks that are about to be cancelled from being released by the end of others: of
// their dependencies, or of earlier ones of their keys. It ignores the tasks of other balancers.
func (d *Dispatcher) HoldTasks(ctx context.Context, tasks []task.Record) error {
	var others []string
	holdWarm := func(id string) bool {
		ref, warm := d.state.Find(id)
		if warm {
			d.state.HoldForCancel(d.now(), ref, d.now().Add(HoldTime))
			d.waits.Hold(waitKey(ref), time.Now().Add(HoldTime))
			if run, _ := d.state.RunInfo(ref); run.Open > 0 || run.Parent.CleanUp {
				d.alerts.hold(id, time.Now().Add(HoldTime))
			}
		}
		return warm
	}
	d.mu.Lock()
	for i := range tasks {
		if !holdWarm(tasks[i].ID) && d.state.Cold() > 0 {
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
		if !holdWarm(stored[i].ID) {
			d.state.Pager.HoldStored(&stored[i], d.now().Add(HoldTime))
			if run := stored[i].Run(); run.Dormant && (run.Open > 0 || run.Parent.CleanUp) {
				d.alerts.hold(stored[i].ID, time.Now().Add(HoldTime))
			}
		}
	}
	d.settle()
	return nil
}
