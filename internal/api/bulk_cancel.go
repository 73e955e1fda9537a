package api

import (
	"context"
	"slices"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// CancelTasks implements TaskService. No selected task may start because another has ended. So the
// first call freezes all that wait for other tasks or in a line, and running tasks, whose end frees a
// slot, are left to the end of the last call.
func (s *Tasks) CancelTasks(ctx context.Context, req *pb.CancelTasksRequest) (_ *pb.CancelTasksResponse, err error) {
	if !req.GetDryRun() {
		defer s.confirmAnswer(ctx, s.confirmer.MarkReads(), &err)
	}
	q, err := changeable(ctx, req.GetFilter())
	if err != nil {
		return nil, err
	}
	q.Among = task.UnfinishedStates
	token, dry := req.GetPageToken(), req.GetDryRun()
	if token != "" && !dry {
		return s.cancelPage(ctx, q, token)
	}
	countedAt := beginCount(ctx, req)
	var found []task.Record // all are listed before any is cancelled, since that changes the states of others
	next, leftOut, err := s.scanRemovable(ctx, q, token, func(some []task.Record) error {
		found = append(found, some...)
		return nil
	})
	switch {
	case err != nil:
		return nil, err
	case dry:
		resp := cancelResponse(&bulk{matched: int64(len(found)), next: next}, leftOut)
		resp.CountedAt = countedAt
		return resp, nil
	}
	if err := s.freeze(ctx, found); err != nil {
		return nil, failed(ctx, s.log.log, err)
	}
	if next != "" {
		if err := s.freezeRest(ctx, q, next); err != nil {
			return nil, err
		}
		return s.cancelPage(ctx, q, "")
	}
	b := &bulk{}
	if err := s.cancelFound(ctx, b, q, found); err != nil {
		return nil, failed(ctx, s.log.log, err)
	}
	return cancelResponse(b, leftOut), nil
}

func cancelResponse(b *bulk, leftOut *removable) *pb.CancelTasksResponse {
	return &pb.CancelTasksResponse{
		Matched: b.matched, Changed: b.changed.Load(), NextPageToken: b.next,
		CleanUps: leftOut.cleanUps, Refused: leftOut.refused,
	}
}

// maxCancelTime is how long the first call cancels the tasks that it has found. Clients give a call 30 s.
const maxCancelTime = 15 * time.Second

// cancelFound cancels all tasks that q selects, which are in the order of their listing. If that takes longer than
// maxCancelTime, it sets b.next and leaves the rest to cancelPage.
func (s *Tasks) cancelFound(ctx context.Context, b *bulk, q task.Query, found []task.Record) error {
	began := time.Now()
	var running []task.Record
	for len(found) > 0 {
		some := found[:min(len(found), maxChanging)]
		found = found[len(some):]
		var others []task.Record
		for i := range some {
			if q.State == task.None && some[i].State == task.Running { // the last call lists these again
				running = append(running, some[i])
			} else {
				others = append(others, some[i])
			}
		}
		if err := s.cancelListed(ctx, b, others); err != nil {
			return err
		}
		if len(found) > 0 && time.Since(began) > maxCancelTime {
			b.next = endAt(task.ByID, task.ByID.Position(&some[len(some)-1])).token
			return nil
		}
	}
	return s.cancelListed(ctx, b, running)
}

// cancelPage is one call of a bulk cancel that needs several. It cancels tasks as it lists them, so that the time
// limit of the scan covers both.
func (s *Tasks) cancelPage(ctx context.Context, q task.Query, token string) (*pb.CancelTasksResponse, error) {
	b, began := &bulk{}, time.Now()
	secondPass := q.State == task.None
	next, leftOut, err := s.scanRemovable(ctx, q, token, func(some []task.Record) error {
		isLeft := func(r task.Record) bool { return secondPass && r.State == task.Running }
		return s.cancelListed(ctx, b, slices.DeleteFunc(some, isLeft))
	})
	if err != nil {
		return nil, err
	}
	renewalIsDue := token != "" && time.Now().Truncate(freezeRenewal).After(began) // the first call has just frozen all
	switch {
	case next != "" && renewalIsDue:
		err = s.freezeRest(ctx, q, next)
	case next == "" && secondPass:
		err = s.scanAll(ctx, q, "", func(some []task.Record) error {
			// The cancellations have stored callbacks, which must run.
			isCallback := func(r task.Record) bool { return task.IsCallbackID(r.ID) && r.State != task.Running }
			return s.cancelListed(ctx, b, slices.DeleteFunc(some, isCallback))
		})
	}
	if err != nil {
		return nil, err
	}
	b.next = next
	return cancelResponse(b, leftOut), nil
}

// freezeRenewal is how often a long bulk cancel freezes its remaining tasks again. Its calls share no state, so a
// call does that if the clock passes a multiple of this time meanwhile.
const freezeRenewal = dispatch.FreezeTime / 4

// freezeRest freezes the tasks of all pages from token on.
func (s *Tasks) freezeRest(ctx context.Context, q task.Query, token string) error {
	q.Among = 1 << task.Scheduled // the index spares it a backlog of queued tasks
	return s.scanAll(ctx, q, token, func(some []task.Record) error { return s.freeze(ctx, some) })
}

// scanAll is like scanRemovable, but continues to the last task.
func (s *Tasks) scanAll(ctx context.Context, q task.Query, token string, use func([]task.Record) error) (err error) {
	for {
		if token, _, err = s.scanRemovable(ctx, q, token, use); token == "" || err != nil {
			return err
		}
	}
}

// freeze freezes those of the tasks that the end of another could release. Under keep-latest, such a task
// is SCHEDULED although it is due, or until the end of its freeze.
func (s *Tasks) freeze(ctx context.Context, tasks []task.Record) error {
	var waiting []task.Record
	for i := range tasks {
		r := &tasks[i]
		dueOrFrozen := time.Until(r.Due) < dispatch.FreezeTime+clockSkew
		forItsKey := r.State == task.Scheduled && (dueOrFrozen || s.backend.LineKind(r.Function) != task.NoLine)
		if r.Waiting() || r.AwaitsChildren() || forItsKey {
			waiting = append(waiting, *r)
		}
	}
	for some := range slices.Chunk(waiting, maxPage) {
		if err := s.backend.FreezeTasks(ctx, some); err != nil {
			return err
		}
	}
	return nil
}

// cancelListed cancels tasks, the running ones last.
func (s *Tasks) cancelListed(ctx context.Context, b *bulk, tasks []task.Record) error {
	b.matched += int64(len(tasks))
	for _, running := range [...]bool{false, true} {
		part := slices.DeleteFunc(slices.Clone(tasks), func(r task.Record) bool { return (r.State == task.Running) != running })
		for some := range slices.Chunk(part, maxChanging) {
			if err := s.cancelTogether(ctx, b, some); err != nil {
				return err
			}
		}
	}
	return nil
}

// cancelTogether cancels up to maxChanging tasks, in any order.
func (s *Tasks) cancelTogether(ctx context.Context, b *bulk, tasks []task.Record) error {
	if s.opt.Cluster != nil {
		cancelled, left, err := s.opt.Cluster.CancelElsewhere(ctx, tasks)
		if err != nil {
			return err
		}
		b.changed.Add(cancelled)
		tasks = left
	}
	return b.change(ctx, tasks, func(ctx context.Context, listed *task.Record) (bool, error) {
		r, err := s.backend.CancelTask(ctx, listed.ID)
		return err == nil && r.State == task.Cancelled, err
	})
}
