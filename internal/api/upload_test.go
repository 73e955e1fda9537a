package api

import (
	"context"
	"testing"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/payloads"
)

// oneTask is a Backend that has only this task.
type oneTask struct {
	Backend
	record *task.Record
}

func (b oneTask) Task(context.Context, string) (*task.Record, error) { return b.record, nil }

func TestUpload_StoredCall_NeedsItsObjectUntilItEnds(t *testing.T) {
	for _, c := range []struct {
		key       string
		submitted bool
		state     task.State
		want      payloads.Need
	}{
		{"own", true, task.Queued, payloads.NeededForNow}, {"own", true, task.Running, payloads.NeededForNow},
		{"own", true, task.Succeeded, payloads.Unneeded}, {"other", true, task.Running, payloads.Unneeded},
		{"own", false, task.Failed, payloads.NeededByJob},
	} {
		r := &task.Record{}
		r.State, r.Blob, r.Durable = c.state, &task.Blob{Key: c.key}, &task.Durable{Submitted: c.submitted}
		u := &Upload{s: &Tasks{backend: oneTask{record: r}}, blob: task.Blob{Key: "own"}}
		if got := u.needOfCall(t.Context(), time.Time{}); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
