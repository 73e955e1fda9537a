package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// dependencyHolders implements waits.Peers: the holders of dependencies report their outcomes like
// those that a client waits for.
type dependencyHolders struct{ c *Cluster }

func (h dependencyHolders) Holders() map[uint32]string {
	h.c.mu.Lock()
	defer h.c.mu.Unlock()
	holders := make(map[uint32]string, len(h.c.journals))
	for _, j := range h.c.journals {
		if !j.Mine {
			holders[j.ID] = j.Holder
		}
	}
	return holders
}

func (h dependencyHolders) Ask(ctx context.Context, ids map[uint32][]string) {
	h.c.askHolders(ctx, nil, func([]string, map[uint32]string) map[uint32][]string { return ids })
}

func (h dependencyHolders) Ahead(ctx context.Context, r *task.Record) string {
	if lined, _ := h.c.local.Lined(r.Function); !lined {
		return ""
	}
	x, err := (&Backend{h.c.local, h.c}).ExplainTask(ctx, r.ID)
	if err != nil {
		return ""
	}
	return x.Line.ID
}

// holdTasks asks a balancer to hold the tasks with these IDs; see dispatch.Dispatcher.HoldTasks.
const holdTasks topic[[]string, bool] = "hold-tasks"

func (c *Cluster) holdForPeer(ctx context.Context, ids []string) (bool, error) {
	tasks := make([]task.Record, len(ids))
	for i, id := range ids {
		tasks[i].ID = id
	}
	return true, c.local.HoldTasks(ctx, tasks)
}

// HoldTasks is like the dispatcher's, but also for the tasks of other balancers, unless these are too
// old for it. It returns a *dispatch.StoreError if one does not answer in time.
func (b *Backend) HoldTasks(ctx context.Context, tasks []task.Record) error {
	ids := map[uint32][]string{}
	for i := range tasks {
		if held, _ := b.c.journalState(tasks[i].Journal.ID); !held {
			ids[tasks[i].Journal.ID] = append(ids[tasks[i].Journal.ID], tasks[i].ID)
		}
	}
	for _, journal := range slices.Sorted(maps.Keys(ids)) {
		if _, err := holdTasks.ask(ctx, b.c, journal, ids[journal]); err != nil && !errors.Is(err, errTooOld) {
			return &dispatch.StoreError{Cause: fmt.Errorf("balancer %s holds some of the tasks: %w; ask again", b.c.holderName(journal), err)}
		}
	}
	return b.Dispatcher.HoldTasks(ctx, tasks)
}
