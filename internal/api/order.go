package api

import (
	"context"

	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// Orders knows the functions whose tasks keep their order; see dispatch.Dispatcher.
type Orders interface {
	LineKind(function string) task.LineKind
	Homes() map[string]dispatch.Home
	Outdated(ctx context.Context, r *task.Record) (bool, error)
}

// markOrdered sets Enqueued.Ordered in the results of a request.
func (s *Tasks) markOrdered(tasks []*pb.EnqueueTask, results []pb.Enqueued) {
	for i, t := range tasks {
		if i > 0 && t.GetFunction() == tasks[i-1].GetFunction() {
			results[i].Ordered = results[i-1].Ordered
		} else {
			results[i].Ordered = s.backend.LineKind(t.GetFunction()) != task.NoLine
		}
	}
}

// refuseLater refuses each task that follows a refused one of its key, if the function has a
// strict order. The backend does the same for the tasks that it refuses. It returns the rest of
// the batch; places are the results of its tasks.
func (s *Tasks) refuseLater(ctx context.Context, tasks []*pb.EnqueueTask, results []pb.Enqueued, batch []dispatch.Enqueuing, places []*pb.Enqueued) ([]dispatch.Enqueuing, []*pb.Enqueued) {
	type line struct{ function, key string }
	broken := map[line]*refusal{}
	for i, t := range tasks {
		to, id := &results[i], line{t.GetFunction(), t.GetKey()}
		switch why := broken[id]; {
		case !to.Ordered:
		case to.Error == nil && why != nil:
			s.Refusals.Task(ctx, why, 1)
			to.TaskId, to.Error = KnownID(t.GetTaskId()), why.frame()
		case to.Error != nil && why == nil:
			if s.backend.LineKind(id.function) == task.StrictLine {
				broken[id] = refusalAfter(to)
			}
		}
	}
	kept := 0
	for i, to := range places {
		if to.Error == nil {
			batch[kept], places[kept] = batch[i], to
			kept++
		}
	}
	return batch[:kept], places[:kept]
}

// refusalAfter returns the refusal of the tasks that follow a refused one. If time can mend the
// error of that one, they get the same, so that a client sends them all again.
func refusalAfter(earlier *pb.Enqueued) *refusal {
	e := earlier.GetError()
	if code := codes.Code(e.GetCode()); code == codes.ResourceExhausted || code == codes.Unavailable {
		return &refusal{code: code, reason: e.GetReason(), message: e.GetMessage(), framed: e}
	}
	return earlierRefused(&dispatch.EarlierRefusedError{TaskID: earlier.GetTaskId()})
}

func earlierRefused(e *dispatch.EarlierRefusedError) *refusal {
	return &refusal{code: codes.FailedPrecondition, reason: string(reason.EarlierTaskRefused), message: e.Error()}
}

// answerWithFirst makes a task that keep-first has dropped a repeat of the first. One with an ID of its
// own keeps its error: its client may not read the ID in an answer, and would wait for no task.
func answerWithFirst(b *dispatch.Enqueuing) {
	if first := b.First(); first != nil && !b.Task.OwnID {
		b.Task.ID, b.Existed, b.State, b.Err = first.TaskID, true, first.State, nil
	}
}
