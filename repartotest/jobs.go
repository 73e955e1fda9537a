package repartotest

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"reparto/client"
	"reparto/client/schedules"
	"reparto/worker/typed"
)

// Enqueued returns the arguments of all tasks of a job, the oldest first, whether they have run or not. For a job
// with a result, pass its field Job.
func Enqueued[In any](ctx context.Context, b *Balancer, job typed.Job[In]) []In {
	b.t.Helper()
	c := b.Client()
	defer c.Close()
	var tasks []client.TaskInfo
	for info, err := range c.List(ctx, client.Filter{Function: job.Name()}) {
		if err == nil {
			info, err = c.Get(ctx, info.ID, client.WithPayload())
		}
		if err != nil {
			b.t.Fatalf("list the tasks of %s: %v", job.Name(), err)
		}
		tasks = append(tasks, info)
	}
	slices.SortFunc(tasks, func(x, y client.TaskInfo) int {
		return cmp.Or(x.Enqueued.Compare(y.Enqueued), cmp.Compare(x.ID, y.ID))
	})
	arguments := make([]In, len(tasks))
	for i, t := range tasks {
		if err := json.Unmarshal(t.Payload, &arguments[i]); err != nil && len(t.Payload) > 0 {
			b.t.Fatalf("decode the payload of task %s: %v", t.ID, err)
		}
	}
	return arguments
}

// Finish waits for the outcome of a task, and skips its delay, its backoffs and its snoozes. It returns the error of
// client.Client.Wait. It skips neither sleeps nor the pauses of children: workertest.Run does.
func (b *Balancer) Finish(ctx context.Context, id string) error {
	b.t.Helper()
	c := b.Client()
	defer c.Close()
	ended := make(chan error, 1)
	go func() {
		_, err := c.Wait(ctx, id)
		ended <- err
	}()
	for began := time.Now(); ; {
		pause := max(5*time.Millisecond, time.Since(began)/100) // inside testing/synctest, a sleep may last for days
		select {
		case err := <-ended:
			return err
		case <-time.After(pause):
			_, _ = c.RunNow(ctx, id) // refused unless the task waits for its time
		}
	}
}

// Trigger runs a schedule now, and returns the ID of its task. The schedule of a job has the job's name by default.
// If there is no such schedule, or the run is skipped, Trigger ends the test.
func (b *Balancer) Trigger(ctx context.Context, scheduleID string) (taskID string) {
	b.t.Helper()
	run, err := schedules.New(b.Client()).Trigger(ctx, scheduleID, schedules.Allow)
	if err == nil && run.Status != schedules.Enqueued {
		err = errors.New(string(run.Status) + " " + run.Message)
	}
	if err != nil {
		b.t.Fatalf("trigger the schedule %s: %v", scheduleID, err)
	}
	return run.TaskID
}
