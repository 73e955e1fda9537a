package cluster

import (
	"context"
	"errors"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/wire/loop"
)

var _ dispatch.Peers = (*Cluster)(nil)

// Tasks implements dispatch.Peers. It waits for Join.
func (c *Cluster) Tasks() dispatch.Tasks {
	<-c.joined
	return c.backend
}

// RunningSince implements dispatch.Peers, with what FindRunning has found.
func (c *Cluster) RunningSince() time.Time { return c.witnesses.since() }

// Reload implements dispatch.Peers.
func (c *Cluster) Reload() {
	c.loader.again.Store(true)
	loop.Wake(c.loader.ready)
}

// errLoading is returned for results of tasks that are being loaded.
var errLoading = errors.New("the tasks of another balancer are being adopted")

// Forward implements dispatch.Peers.
func (c *Cluster) Forward(ctx context.Context, results []dispatch.LateResult) error {
	ids := make([]string, 0, len(results))
	byID := map[string][]*dispatch.LateResult{}
	for i := range results {
		r := &results[i]
		if byID[r.TaskID] == nil {
			ids = append(ids, r.TaskID)
		}
		byID[r.TaskID] = append(byID[r.TaskID], r)
	}
	records, err := c.store.GetMany(ctx, ids)
	if err != nil {
		return err
	}
	var messages []task.Message
	for i := range records {
		r := &records[i]
		if r.State.Terminal() {
			continue
		}
		if held, loaded := c.journalState(r.Journal.ID); held {
			if !loaded {
				return errLoading
			}
			continue // it has left the dispatcher since
		}
		for _, result := range byID[r.ID] {
			m, err := newMessage(r.Journal.ID, lateResult, message{Result: result})
			if err != nil {
				return err
			}
			messages = append(messages, m)
		}
	}
	if len(messages) == 0 {
		return nil
	}
	return c.store.Send(ctx, messages)
}
