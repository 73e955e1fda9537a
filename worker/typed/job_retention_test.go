package typed_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"reparto/client"
	"reparto/internal/wire/retentionmark"
	"reparto/repartotest"
	"reparto/worker"
	"reparto/worker/typed"
	"reparto/worker/workertest"
)

func TestJob_FailedRetention_IsMarkedAsADefaultUnlessNamed(t *testing.T) {
	const week = 7 * 24 * time.Hour
	c := repartotest.Start(t).Client()
	for name, o := range map[string]struct {
		definition, call typed.Options
		want             time.Duration
		isDefault        bool
	}{
		"not named":         {want: week, isDefault: true},
		"long retention":    {call: typed.Options{Retention: 2 * week}, want: 2 * week, isDefault: true},
		"in the call":       {call: typed.Options{FailedRetention: week}, want: week},
		"in the definition": {definition: typed.Options{FailedRetention: week}, want: week},
	} {
		task, err := typed.DefineJob[int]("job", o.definition).Task(t.Context(), c, 1, o.call)
		isDefault := retentionmark.Matches(task.Metadata, task.FailedRetention)
		if err != nil || task.FailedRetention != o.want || isDefault != o.isDefault {
			t.Errorf("%s: got %v with the metadata %v: %v", name, task.FailedRetention, task.Metadata, err)
		}
	}
}

func TestJob_RetentionMark_IsNeitherSeenByMiddlewareNorStored(t *testing.T) {
	var seen int
	c := repartotest.Start(t).Client(client.WithMiddleware(func(_ context.Context, t *client.Outgoing) {
		seen += len(t.Metadata)
	}))
	id, err1 := typed.DefineJob[int]("job").Enqueue(t.Context(), c, 1)
	info, err2 := c.Get(t.Context(), id)
	if err := errors.Join(err1, err2); err != nil || seen > 0 || len(info.Metadata) > 0 {
		t.Errorf("the middleware saw %d entries, and the task has %v: %v", seen, info.Metadata, err)
	}
}

func TestJob_ChildInAUnitTest_HasNoRetentionMark(t *testing.T) {
	job := typed.DefineJob[int]("job")
	run := workertest.Run{Children: job.Handlers(func(_ context.Context, child worker.Task, _ int) error {
		if len(child.Metadata) > 0 {
			t.Errorf("the child has the metadata %v", child.Metadata)
		}
		return nil
	})}
	parent := func(ctx context.Context, _ worker.Task) ([]byte, error) { return nil, job.Call(ctx, "child", 1) }
	if _, err := run.Call(t.Context(), parent, worker.Task{}); err != nil {
		t.Error(err)
	}
}
