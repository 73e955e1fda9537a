package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/wire/loop"
)

// The kinds of messages. Their numbers are stored: never reuse one, nor that of
// task.CallbackStored.
const (
	cancelTask        task.MessageKind = iota + 1 // message: cancel the task ID
	lateResult                                    // message: Result is the answer of a worker
	askExplanation                                // message: explain the task ID to journal From
	answerExplanation                             // message: the answer to Question
	watch                                         // message: report to journal From when the tasks IDs finish
	finished                                      // message: the tasks IDs have finished
	askLoad                                       // message: report the load, with Limit functions after After, to journal From
	answerLoad                                    // message: the answer to Question
	askTopic                                      // message: answer Query to journal From
	answerTopic                                   // message: Query is the answer to Question
)

// message is the body of a task.Message. Which fields are set depends on the kind.
type message struct {
	Holder   string               `json:",omitempty"` // of the journal From
	ID       string               `json:",omitempty"`
	IDs      []string             `json:",omitempty"`
	From     uint32               `json:",omitempty"`
	Question uint64               `json:",omitempty"`
	Result   *dispatch.LateResult `json:",omitempty"`
	Answer   *explanation         `json:",omitempty"`
	After    string               `json:",omitempty"`
	Limit    int                  `json:",omitempty"`
	Load     *load                `json:",omitempty"`
	Query    *query               `json:",omitempty"`
}

// send stores a message for the holder of a journal.
func (c *Cluster) send(ctx context.Context, journal uint32, kind task.MessageKind, m message) error {
	to, err := newMessage(journal, kind, m)
	if err != nil {
		return err
	}
	return c.store.Send(ctx, []task.Message{to})
}

func newMessage(journal uint32, kind task.MessageKind, m message) (task.Message, error) {
	body, err := json.Marshal(m)
	return task.Message{Journal: journal, Kind: kind, Body: body}, err
}

// runMail handles messages and other events until ctx ends.
func (c *Cluster) runMail(ctx context.Context) error {
	for {
		in, err := c.store.Receive(ctx)
		switch {
		case errors.Is(err, task.ErrFenced):
			return err
		case ctx.Err() != nil:
			return nil
		case err != nil:
			in.Settings = true // they may have changed meanwhile
			loop.Sleep(ctx, retryPause)
		}
		if in.Settings || in.Swapped {
			c.homes.Changed()
		}
		if (in.Settings || in.Swapped) && c.opt.OnSettings != nil {
			c.opt.OnSettings()
		}
		if in.Settings {
			if err := c.refreshSettings(ctx); err != nil && c.local.Info().StoreError == nil { // else the dispatcher has logged it
				c.log.Warn("pauses of functions at other balancers can't be read", "error", err)
			}
		}
		handled := c.handleAll(ctx, in.Messages)
		if len(handled) > 0 {
			err = c.store.Done(ctx, handled)
		}
		if err != nil || len(handled) < len(in.Messages) { // Receive returns the others again
			loop.Sleep(ctx, retryPause/5)
		}
	}
}

// refreshSettings retries until the settings are applied, since the event does not come
// again.
func (c *Cluster) refreshSettings(ctx context.Context) (err error) {
	for range 10 {
		if err = c.local.RefreshSettings(ctx); err == nil || !loop.Sleep(ctx, retryPause) {
			return nil
		}
	}
	return err
}

// handleLimit is how long handling a message may take. Then it is tried again.
const handleLimit = 10 * time.Second

// handleAll handles messages concurrently. It returns the IDs of those that can be
// deleted.
func (c *Cluster) handleAll(ctx context.Context, messages []task.Message) (handled []uint64) {
	ctx, cancel := context.WithTimeout(ctx, handleLimit)
	defer cancel()
	var mu sync.Mutex
	var running sync.WaitGroup
	for i := range messages {
		m := &messages[i]
		if _, loaded := c.journalState(m.Journal); !loaded {
			continue
		}
		running.Go(func() {
			if err := c.handle(ctx, m); err != nil {
				c.log.Debug("a message of another balancer is handled again later", "kind", m.Kind, "error", err)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			handled = append(handled, m.ID)
		})
	}
	running.Wait()
	return handled
}

// handle returns an error if the message must be handled again.
func (c *Cluster) handle(ctx context.Context, received *task.Message) error {
	if received.Kind == task.CallbackStored {
		return c.local.TakeCallback(ctx, string(received.Body))
	}
	var m message
	err := json.Unmarshal(received.Body, &m)
	if err == nil && received.Kind == lateResult && m.Result == nil {
		err = errors.New("it has no result")
	}
	if err != nil {
		c.log.Error("a message of another balancer can't be read and is discarded", "kind", received.Kind, "error", err)
		return nil
	}
	switch received.Kind {
	case cancelTask:
		_, err := c.local.CancelTask(ctx, m.ID)
		if errors.Is(err, dispatch.ErrTaskNotFound) {
			return nil
		}
		return err
	case lateResult:
		results := []dispatch.LateResult{*m.Result}
		c.local.LateResults(ctx, results)
		if _, refused := errors.AsType[*dispatch.RefusedError](results[0].Err); refused {
			return nil
		}
		return results[0].Err
	case askExplanation:
		return c.explainTo(ctx, &m)
	case askLoad:
		c.heardOf(m.Holder)
		return c.send(ctx, m.From, answerLoad, message{From: received.Journal, Question: m.Question, Load: c.load(m.After, m.Limit)})
	case askTopic:
		return c.answer(ctx, received.Journal, &m)
	case answerExplanation, answerLoad, answerTopic:
		c.questions.deliver(&m)
	case watch:
		c.local.Recall(ctx, m.IDs...)
		c.watches.add(c.local, m.IDs, m.From)
	case finished:
		c.waits.reported(m.IDs)
		c.follows.reported(m.IDs)
		c.local.Waits().Reported(m.IDs)
	}
	return nil
}
