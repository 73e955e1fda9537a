package cluster

import (
	"context"
	"errors"
	"fmt"

	linkpb "reparto/gen/reparto/link/v1"
	"reparto/internal/core/task"
	"reparto/internal/engine/mail"
)

var answerTask = mail.NewTopic[*linkpb.AnswerTask, *linkpb.TaskAnswered]("answer-task")

// AnswerTask is like the dispatcher's, at the balancer that holds the task. It returns a
// *dispatch.StoreError if that does not confirm in time; the task may still get the answer later.
func (b *Backend) AnswerTask(ctx context.Context, a *task.Answer) (*task.Record, error) {
	r, err := b.Dispatcher.AnswerTask(ctx, a)
	if err != nil || r.State.Terminal() {
		return r, err
	}
	m := &linkpb.AnswerTask{TaskId: a.TaskID, Function: a.Function, Attempt: int32(a.Attempt), Principal: a.Principal, Result: a.Result}
	m.ResultJsonString = a.JSONString
	if f := a.Failure; f != nil {
		m.FailureReason, m.FailureMessage = f.Reason, f.Message
	}
	switch reply, err := answerTask.Ask(ctx, b.c.mail, r.Journal.ID, m); {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case err != nil:
		return nil, b.AskFailed(fmt.Errorf("balancer %s holds the task: %w; repeat the answer", b.c.holderName(r.Journal.ID), err))
	case reply.GetWaiting() != "":
		return nil, &task.EarlyAnswerError{WaitsFor: reply.GetWaiting()}
	}
	return b.Task(ctx, a.TaskID)
}

func (c *Cluster) answerForPeer(ctx context.Context, m *linkpb.AnswerTask) (*linkpb.TaskAnswered, error) {
	a := &task.Answer{TaskID: m.GetTaskId(), Function: m.GetFunction(), Attempt: int(m.GetAttempt()), Principal: m.GetPrincipal(), Result: m.GetResult()}
	a.JSONString = m.GetResultJsonString()
	if m.GetFailureReason() != "" {
		a.Failure = &task.Failure{Reason: m.GetFailureReason(), Message: m.GetFailureMessage()}
	}
	_, err := c.local.AnswerTask(ctx, a)
	if early, is := errors.AsType[*task.EarlyAnswerError](err); is {
		return &linkpb.TaskAnswered{Waiting: early.WaitsFor}, nil
	}
	return &linkpb.TaskAnswered{}, err
}
