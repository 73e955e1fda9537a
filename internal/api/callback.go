package api

import (
	"maps"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/admission"
	"reparto/internal/core/task"
	"reparto/internal/wire/method"
)

// maxTraceParent is more than any valid traceparent has, in bytes.
const maxTraceParent = 256

// callbackFromWire validates on_finish. The caller adds MaxAttempts and TTL. The error is a
// *refusal.
func callbackFromWire(f *pb.EnqueueTask) (*task.Callback, error) {
	c := &task.Callback{Function: f.GetOnFinish().GetFunction(), Metadata: f.GetOnFinish().GetMetadata()}
	if err := c.Check(); err != nil {
		return nil, Refuse(err)
	}
	if method.IsRoute(c.Function) {
		return nil, routeAsFunction("on_finish.function", c.Function)
	}
	// The task's own metadata may be only on disk when it finishes.
	if trace := f.GetMetadata()[task.TraceParent]; trace != "" && len(trace) <= maxTraceParent {
		c.Metadata = map[string]string{task.TraceParent: trace}
		maps.Copy(c.Metadata, f.GetOnFinish().GetMetadata())
	}
	return c, nil
}

// mayCause returns a refusal unless the caller may submit the task and its callback.
func mayCause(who *admission.Caller, t *task.Task) error {
	err := who.MaySubmit(t.Function)
	if c := t.OnFinish(); err == nil && c != nil {
		return who.MaySubmit(c.Function)
	}
	return err
}
