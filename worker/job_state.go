package worker

import (
	"context"

	"google.golang.org/protobuf/proto"

	pb "reparto/gen/reparto/v1"
	"reparto/worker/internal/steps"
)

// restore gives the job what its task has saved. If that is not ready for the handler, restore replaces the handler.
func (j *job) restore(t *pb.AssignTask) {
	if j.handler != nil && (len(t.GetNextPage()) > 0 || revisionOf(t).Pending()) {
		j.handler = j.preparing(proto.CloneOf(t)) // the session reuses t
		return
	}
	if s := stateOf(t); len(s.Steps)+len(s.Children)+len(s.Records) > 0 {
		j.steps.Store(steps.NewRun(j.host(), s))
	}
}

func stateOf(t *pb.AssignTask) steps.State {
	_, children := splitInputs(t)
	return steps.State{Steps: t.GetSteps(), Children: children, Signals: t.GetSignals(), Records: t.GetJournal()}
}

func revisionOf(t *pb.AssignTask) steps.Revision {
	return steps.Revision{
		Outdated: t.GetJournalOutdated(), RepeatFailed: t.GetRepeatFailed(), RepeatSteps: t.GetRepeatSteps(),
	}
}

// preparing returns a handler that fetches the pages of an assignment. Then it calls the task's own, unless the
// journal must be revised.
func (j *job) preparing(t *pb.AssignTask) Handler {
	return func(ctx context.Context, task Task) ([]byte, error) {
		if steps.RunIn(ctx).IsRehearsal() {
			return j.pool.handlerOf(t)(ctx, task)
		}
		all := &pb.Saved{Steps: t.GetSteps(), Inputs: t.GetInputs(), Signals: t.GetSignals(), NextPage: t.GetNextPage()}
		if err := steps.Saver(j.exchange).Complete(ctx, all); err != nil {
			return nil, err
		}
		if all.GetError() != nil {
			return nil, steps.Refusal("", all.GetError())
		}
		if err := mayStillBegin(ctx); err != nil {
			return nil, err
		}
		t.Steps, t.Inputs, t.Signals = all.GetSteps(), all.GetInputs(), all.GetSignals()
		if revision := revisionOf(t); revision.Pending() {
			j.steps.Store(steps.Revise(stateOf(t), revision))
			return nil, nil
		}
		j.steps.Store(steps.NewRun(j.host(), stateOf(t)))
		return j.pool.handlerOf(t)(ctx, task)
	}
}
