package cluster

import (
	"context"
	"errors"
	"time"

	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/mail"
)

// explanation is a dispatch.Explanation in a message: with the cause of StoreDown as text,
// and without the payload, which the asker can read from the store.
type explanation struct {
	dispatch.Explanation
	StoreDown string `json:",omitempty"`
}

func (x *explanation) restore() *dispatch.Explanation {
	if x.StoreDown != "" {
		x.Explanation.StoreDown = errors.New(x.StoreDown)
	}
	return &x.Explanation
}

// explainTo explains a task of this balancer to another one.
func (c *Cluster) explainTo(ctx context.Context, _ uint32, m *message) error {
	x, err := c.local.ExplainTask(ctx, m.ID)
	if err != nil {
		return nil // the asker reads the record
	}
	a := &explanation{Explanation: *x}
	if x.StoreDown != nil {
		a.StoreDown, a.Explanation.StoreDown = x.StoreDown.Error(), nil
	}
	a.Record = a.Record.Clone()
	a.Record.Payload, a.Record.Metadata, a.Record.Outcome.Result = nil, nil, nil
	return c.send(ctx, m.From, mail.AnswerExplanation, message{Question: m.Question, Answer: a})
}

// ExplainTask asks the balancer that holds the task. If that does not answer in time, the
// explanation has only the record and the holder's name.
func (b *Backend) ExplainTask(ctx context.Context, id string) (*dispatch.Explanation, error) {
	if err := b.doubt(ctx, id); err != nil {
		return nil, err
	}
	x, err := b.Dispatcher.ExplainTask(ctx, id)
	if err != nil || x.Record.State.Terminal() || b.Holds(id) {
		return x, err
	}
	journal, c := x.Record.Journal.ID, b.c
	number, answers := c.questions.Open(1)
	defer c.questions.Close(number)
	if held, loaded := c.journalState(journal); x.Unread || held && !loaded { // its mail would wait too
		x.Unread = true
		return x, nil
	}
	x.Holder = c.holderName(journal)
	x.HolderRestarts = c.holder(journal).AwaitsRestart()
	if x.HolderRestarts || c.send(ctx, journal, mail.AskExplanation, message{ID: id, From: c.ownJournal(), Question: number}) != nil {
		return x, nil
	}
	limit := time.NewTimer(c.opt.AnswerLimit)
	defer limit.Stop()
	select {
	case m := <-answers:
		if m.Answer != nil && m.Answer.Record != nil {
			stored := x.Record.Journal // the holder's memory has none for its new tasks
			x = m.Answer.restore()
			x.Record.Journal = stored
		}
		return x, nil
	case <-limit.C:
		return x, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
