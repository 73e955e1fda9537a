package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"reparto/internal/core/task"
)

// topic names a question that balancers ask each other, with the types of the question and of
// its answer. Both travel as JSON, between different versions: only add fields to them.
type topic[Q, A any] string

// The errors of a question that no handler has answered.
var (
	errNoAnswer = errors.New("it has not answered in time")
	errTooOld   = errors.New("it is too old for this question")
)

// reply is the answer of one balancer, or why there is none.
type reply[A any] struct {
	Balancer string // its name
	Answer   A
	Err      error // errNoAnswer, errTooOld, an error of the store, or the text of the handler's error
}

// query is a question about a topic, or its answer, in a message.
type query struct {
	Topic   string          `json:",omitempty"`
	Holder  string          `json:",omitempty"` // only this process may answer; empty: whichever holds the journal
	Body    json.RawMessage `json:",omitempty"`
	Error   string          `json:",omitempty"`
	Unknown bool            `json:",omitempty"` // the balancer has no handler for the topic
}

type handler func(context.Context, json.RawMessage) (json.RawMessage, error)

// serve sets the handler of the topic. Call it before Run. The handler may get a question twice,
// and delays other mail while it runs.
func (t topic[Q, A]) serve(c *Cluster, handle func(context.Context, Q) (A, error)) {
	c.questions.handlers[string(t)] = func(ctx context.Context, body json.RawMessage) (json.RawMessage, error) {
		var q Q
		if err := json.Unmarshal(body, &q); err != nil {
			return nil, err
		}
		a, err := handle(ctx, q)
		if err != nil {
			return nil, err
		}
		return json.Marshal(a)
	}
}

// ask asks the holder of a journal, and waits for no longer than Options.AnswerLimit. A question
// without an answer may still be handled later, also by a balancer that adopts the journal.
func (t topic[Q, A]) ask(ctx context.Context, c *Cluster, journal uint32, q Q) (A, error) {
	j := c.holder(journal)
	j.ID = journal
	r := t.askEach(ctx, c, []task.JournalInfo{j}, q, false)[0]
	return r.Answer, r.Err
}

// askOthers asks all other balancers at once, and returns a reply for each, in the order of
// their names. It waits for no longer than Options.AnswerLimit, and not at all for balancers that
// have stopped beating.
func (t topic[Q, A]) askOthers(ctx context.Context, c *Cluster, q Q) []reply[A] {
	alive, silent := c.others()
	holders := make([]task.JournalInfo, 0, len(alive))
	for journal := range alive {
		holders = append(holders, c.holder(journal))
	}
	replies := t.askEach(ctx, c, holders, q, true)
	for _, name := range silent {
		replies = append(replies, reply[A]{Balancer: name, Err: errNoAnswer})
	}
	slices.SortFunc(replies, func(a, b reply[A]) int { return cmp.Compare(a.Balancer, b.Balancer) })
	return replies
}

// askEach returns a reply for each journal. If personal is true, only its present holder answers.
func (t topic[Q, A]) askEach(ctx context.Context, c *Cluster, journals []task.JournalInfo, q Q, personal bool) []reply[A] {
	number, answers := c.questions.ask(2 * len(journals)) // an answer may come twice
	defer c.questions.end(number)
	replies, open := make([]reply[A], len(journals)), map[uint32]*reply[A]{}
	body, err := json.Marshal(q)
	var messages []task.Message
	for i, j := range journals {
		replies[i] = reply[A]{Balancer: j.HolderName, Err: errTooOld}
		if c.features.ignoresTopics(j.Holder) {
			continue
		}
		question := &query{Topic: string(t), Body: body}
		if personal {
			question.Holder = j.Holder
		}
		m, bad := newMessage(j.ID, askTopic, message{From: c.ownJournal(), Question: number, Query: question})
		messages, open[j.ID], err = append(messages, m), &replies[i], cmp.Or(err, bad)
	}
	ctx, cancel := context.WithTimeout(ctx, c.opt.AnswerLimit)
	defer cancel()
	if err == nil && len(messages) > 0 {
		err = c.store.Send(ctx, messages)
	}
	for len(open) > 0 && err == nil {
		select {
		case m := <-answers:
			if r := open[m.From]; r != nil && m.Query != nil {
				delete(open, m.From)
				r.Err = m.Query.decode(&r.Answer)
			}
		case <-ctx.Done():
			err = errNoAnswer
		}
	}
	for journal, r := range open {
		if !c.features.ignoresTopics(c.holder(journal).Holder) { // that may have become known meanwhile
			r.Err = err
		}
	}
	return replies
}

func (q *query) decode(answer any) error {
	switch {
	case q.Unknown:
		return errTooOld
	case q.Error != "":
		return errors.New(q.Error)
	}
	if err := json.Unmarshal(q.Body, answer); err != nil {
		return fmt.Errorf("its answer can't be read: %w", err)
	}
	return nil
}

// answer handles a question that was sent to a journal.
func (c *Cluster) answer(ctx context.Context, journal uint32, m *message) error {
	q := m.Query
	if q == nil || q.Holder != "" && q.Holder != c.holder(c.ownJournal()).Holder {
		return nil
	}
	handle := c.questions.handlers[q.Topic]
	a := &query{Unknown: handle == nil}
	if handle != nil {
		var err error
		if a.Body, err = handle(ctx, q.Body); err != nil {
			a.Error = err.Error()
		}
	}
	return c.send(ctx, m.From, answerTopic, message{From: journal, Question: m.Question, Query: a})
}
