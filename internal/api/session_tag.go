package api

import (
	"reparto/internal/core/task"
	"reparto/internal/wire/forward"
)

// routeBySession sets the task.RequestTraits of a forwarded request, by whichever door the request has come.
// It leaves any other task as it is.
func routeBySession(t *task.Task) {
	if t.Stream == task.NoStream || !forward.IsRequest(t.Function, t.Metadata) {
		return
	}
	if forward.TagIn(t.Metadata) != "" {
		t.Request |= task.Tagged
	}
	if t.Relayed || forward.StaysOpen(t.Function, t.Metadata) {
		t.Request |= task.StaysOpen
	}
}
