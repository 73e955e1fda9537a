package api

import (
	"context"

	"reparto/internal/core/task"
)

// removable chooses the tasks that one bulk cancel or bulk delete removes, and counts the tasks that it skips.
//
// A cancelled workflow needs its clean-ups (compensating tasks, such as refunds) to undo its steps. But a clean-up has
// the same Key, Owner and ID prefix as its workflow, so most filters that select the workflow also select the clean-up.
// A bulk request therefore skips pending clean-ups. To remove them on purpose, a caller must filter by their function,
// such as "refund".
type removable struct {
	rights   *changeRights
	function string // the function name by which the bulk request filters tasks, or empty

	cleanUps, refused int64
}

func newRemovable(backend TaskBackend, q task.Query) *removable {
	return &removable{rights: newChangeRights(backend), function: q.Function}
}

// among filters the given tasks in place, and returns those that may be cancelled or deleted.
func (m *removable) among(ctx context.Context, listed []task.Record) ([]task.Record, error) {
	kept := listed[:0]
	for i := range listed {
		accepted, err := m.accepts(ctx, &listed[i])
		if err != nil {
			return nil, err
		}
		if accepted {
			kept = append(kept, listed[i])
		}
	}
	return kept, nil
}

func (m *removable) accepts(ctx context.Context, r *task.Record) (bool, error) {
	spared, err := m.rights.cleanUps.spares(ctx, r, m.function)
	if err != nil {
		return false, err
	}
	if spared {
		m.cleanUps++
		return false, nil
	}
	err = m.rights.check(ctx, r, removal)
	if err != nil && isForbidden(err) {
		m.refused++
		return false, nil
	}
	return err == nil, err
}

// scanRemovable is like scan, but passes on only the tasks that a bulk cancel or a bulk delete may remove.
func (s *Tasks) scanRemovable(
	ctx context.Context, q task.Query, token string, use func([]task.Record) error,
) (next string, leftOut *removable, err error) {
	m := newRemovable(s.backend, q)
	next, err = s.scan(ctx, q, token, everyTask, func(listed []task.Record) error {
		found, err := m.among(ctx, listed)
		if err != nil {
			return err
		}
		return use(found)
	})
	return next, m, err
}
