package api

import (
	"context"
	"errors"

	"reparto/internal/core/task"
)

// outdated reports whether a newer task of its key has replaced a finished one, or would have under
// keep-latest. Only a retry of its own ID may revive such a task.
func outdated(ctx context.Context, backend TaskBackend, r *task.Record) (bool, error) {
	if r.Reason() == task.CancelSuperseded {
		return true, nil
	}
	if l, _ := backend.FunctionLimits(r.Function); l.OnLimit != task.KeepLatest || task.IsCallbackID(r.ID) {
		return false, nil
	}
	if started, err := backend.NewerStarted(ctx, r); started || err != nil {
		return started, err
	}
	q := task.Query{Function: r.Function, Owner: r.Owner, Key: r.Key, EnqueuedFrom: r.Enqueued, Order: task.ByEnqueued, Limit: 16}
	for {
		page, next, err := backend.ListTasks(ctx, q)
		if errors.Is(err, task.ErrUnindexed) && q.Order != task.ByID {
			q.Order = task.ByID
			continue
		}
		for i := range page {
			o := &page[i]
			if o.Key == r.Key && o.Owner == r.Owner && !task.IsCallbackID(o.ID) && (o.Enqueued.After(r.Enqueued) || o.Seq > r.Seq) {
				return true, nil
			}
		}
		if q.Before = next; err != nil || next == "" {
			return false, err
		}
	}
}
