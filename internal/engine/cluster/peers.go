package cluster

import (
	"context"
	"errors"
	"time"

	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/mail"
	"reparto/internal/engine/watch"
	"reparto/internal/wire/loop"
)

var _ dispatch.Peers = (*Cluster)(nil)

// Tasks implements dispatch.Peers. It waits for Join.
func (c *Cluster) Tasks() dispatch.Tasks {
	<-c.joined
	return c.backend
}

// Watcher implements dispatch.Peers.
func (c *Cluster) Watcher() *watch.Watcher { return c.watcher }

// RunningSince implements dispatch.Peers, with what FindRunning has found.
func (c *Cluster) RunningSince() time.Time { return c.witnesses.since() }

// Reload implements dispatch.Peers.
func (c *Cluster) Reload() {
	c.loader.again.Store(true)
	loop.Wake(c.loader.ready)
}

// errLoading is returned for results of tasks that are being loaded.
var errLoading = errors.New("the tasks of another balancer are being adopted")

// DeliverResults implements dispatch.Peers.
func (c *Cluster) DeliverResults(ctx context.Context, results []dispatch.LateResult) error {
	ids := make([]string, 0, len(results))
	byID := map[string][]*dispatch.LateResult{}
	for i := range results {
		r := &results[i]
		if byID[r.TaskID] == nil {
			ids = append(ids, r.TaskID)
		}
		byID[r.TaskID] = append(byID[r.TaskID], r)
	}
	reads := c.local.MarkReads()
	records, err := c.store.GetMany(ctx, ids)
	if err != nil {
		return err
	}
	var letters []taskLetter
	hasFinished := false
	for i := range records {
		r := &records[i]
		if r.State.Terminal() {
			hasFinished = true
			continue
		}
		if held, loaded := c.journalState(r.Journal.ID); held {
			if !loaded {
				return errLoading
			}
			continue // it has left the dispatcher since
		}
		for _, result := range byID[r.ID] {
			letters = append(letters, taskLetter{taskID: r.ID, journal: r.Journal.ID, body: message{Result: result}})
		}
	}
	if err := c.sendAbout(ctx, mail.LateResult, letters); err != nil || !hasFinished {
		return err
	}
	return c.local.ConfirmReads(ctx, reads) // if a failover undoes the outcome, the worker must still have its result
}

// takeResult accepts a result that another balancer has passed on.
func (c *Cluster) takeResult(ctx context.Context, _ uint32, m *message) error {
	if m.Result == nil {
		c.log.Error("a message of another balancer can't be read and is discarded", "kind", mail.LateResult, "error", "it has no result")
		return nil
	}
	results := []dispatch.LateResult{*m.Result}
	c.local.LateResults(ctx, results)
	if _, refused := errors.AsType[*dispatch.RefusedError](results[0].Err); refused {
		return nil
	}
	return results[0].Err
}

// Dropped implements dispatch.Peers. The report makes those who wait for the task look for it again.
func (c *Cluster) Dropped(id string) { c.reports.finish(id) }
