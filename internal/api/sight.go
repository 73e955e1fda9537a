package api

import (
	"context"

	"reparto/internal/api/admission"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// mayKnow reports tasks of other principals as not found. A lasting call ends so when it loses its right.
func (s *Tasks) mayKnow(ctx context.Context, id string) error {
	who := admission.From(ctx)
	if who.Rights() == nil || who.SeesAll() && !who.Lasting() {
		return nil
	}
	r, err := s.backend.Task(ctx, id)
	if err != nil {
		return failed(ctx, s.log.log, err)
	}
	l := labelOf(r)
	return who.Require(func() error {
		if !l.seenBy(who) {
			return Refuse(dispatch.ErrTaskNotFound)
		}
		return nil
	})
}

// label is the part of a task that decides who may know of it. Open calls keep it.
type label struct {
	id, function, owner string
	manual              bool
}

func labelOf(r *task.Record) label { return label{r.ID, r.Function, r.Owner, r.Manual()} }

func (l label) seenBy(who *admission.Caller) bool {
	return sees(who, l.owner) || l.answeredBy(who)
}

func (l label) answeredBy(who *admission.Caller) bool {
	return l.manual && who.Answers(l.function, l.owner)
}

// sees reports whether a caller may know of the tasks of an owner.
func sees(who *admission.Caller, owner string) bool { return who.SeesAll() || owner == who.Owner() }

// seesTask reports whether a caller may know of a task: by its owner, or because it may answer it.
func seesTask(who *admission.Caller, r *task.Record) bool {
	return labelOf(r).seenBy(who)
}

// seen returns a task if its caller may see it, and ErrTaskNotFound otherwise.
func seen(ctx context.Context, tasks TaskReader, id string) (*task.Record, error) {
	r, err := tasks.Task(ctx, id)
	if err == nil && !seesTask(admission.From(ctx), r) {
		return nil, dispatch.ErrTaskNotFound
	}
	return r, err
}
