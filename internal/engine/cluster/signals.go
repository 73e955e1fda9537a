package cluster

import (
	"context"
	"errors"
	"fmt"

	"reparto/gen/reason"
	linkpb "reparto/gen/reparto/link/v1"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/mail"
)

var sendSignal = mail.NewTopic[*linkpb.SendSignal, *linkpb.SignalSent]("send-signal")

// SendSignal is like the dispatcher's, at the balancer that holds the task. It returns a *dispatch.StoreError if
// that does not confirm in time; the task may still get the signal later.
func (b *Backend) SendSignal(ctx context.Context, to dispatch.SignalTarget, s task.Signal) (existed bool, _ error) {
	existed, err := b.Dispatcher.SendSignal(ctx, to, s)
	elsewhere, is := errors.AsType[*dispatch.NotHeldError](err)
	if !is {
		return existed, err
	}
	reply, err := sendSignal.Ask(ctx, b.c.mail, elsewhere.Journal, &linkpb.SendSignal{
		TaskId: to.TaskID, Function: to.Function, Owner: to.Owner,
		Name: s.Name, SignalId: s.ID, Value: s.Value, Principal: s.Principal,
	})
	switch why := reason.Reason(reply.GetRefusalReason()); {
	case ctx.Err() != nil:
		return false, ctx.Err()
	case err != nil:
		holder := b.c.holderName(elsewhere.Journal)
		return false, b.AskFailed(fmt.Errorf("balancer %s holds the task: %w; send the signal again", holder, err))
	case why == reason.TaskNotFound:
		return false, dispatch.ErrTaskNotFound
	case why == reason.QueueFull:
		return false, &dispatch.QueueFullError{Limit: reply.GetRefusalMessage(), Max: int(reply.GetLimit())}
	case why != "":
		return false, &task.StepError{Reason: why, Message: reply.GetRefusalMessage()}
	}
	return reply.GetExisted(), nil
}

func (c *Cluster) signalForPeer(ctx context.Context, m *linkpb.SendSignal) (*linkpb.SignalSent, error) {
	to := dispatch.SignalTarget{TaskID: m.GetTaskId(), Function: m.GetFunction(), Owner: m.GetOwner()}
	existed, err := c.local.SendSignal(ctx, to, task.Signal{
		Name: m.GetName(), ID: m.GetSignalId(), Principal: m.GetPrincipal(),
		Value: m.GetValue(), Digest: task.SignalDigest(m.GetValue()),
	})
	if refused, is := errors.AsType[*task.StepError](err); is {
		return &linkpb.SignalSent{RefusalReason: string(refused.Reason), RefusalMessage: refused.Message}, nil
	}
	if full, is := errors.AsType[*dispatch.QueueFullError](err); is {
		why := string(reason.QueueFull)
		return &linkpb.SignalSent{RefusalReason: why, RefusalMessage: full.Limit, Limit: int64(full.Max)}, nil
	}
	if errors.Is(err, dispatch.ErrTaskNotFound) {
		return &linkpb.SignalSent{RefusalReason: string(reason.TaskNotFound)}, nil
	}
	return &linkpb.SignalSent{Existed: existed}, err
}
