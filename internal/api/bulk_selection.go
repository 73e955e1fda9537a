package api

import (
	"context"
	"sync"

	"reparto/internal/core/task"
)

// selection finds the tasks that a bulk retry selects, but meets only as dependencies. Once they are
// retried, a later page no longer lists them, while that of a dry run does.
type selection struct {
	selects  func(context.Context, *task.Record) bool
	unlisted sync.Map // by task ID: whether it is selected, and this call has not listed it
}

func (s *selection) noteListed(id string) { s.unlisted.Store(id, false) }

// noteDependency must be called before t is retried. It does nothing if s is nil.
func (s *selection) noteDependency(ctx context.Context, t *task.Record) {
	if s == nil {
		return
	}
	if _, known := s.unlisted.Load(t.ID); !known {
		s.unlisted.Store(t.ID, s.selects(ctx, t))
	}
}

// countUnlisted returns how many of the tasks are selected, and were not listed.
func (s *selection) countUnlisted(tasks []task.Record) (n int64) {
	for i := range tasks {
		if unlisted, _ := s.unlisted.Load(tasks[i].ID); unlisted == true {
			n++
		}
	}
	return n
}
