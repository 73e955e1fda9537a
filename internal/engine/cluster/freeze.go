package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"reparto/internal/core/task"
	"reparto/internal/engine/mail"
)

// freezeTasks asks a balancer to freeze the tasks with these IDs; see dispatch.Dispatcher.FreezeTasks.
var freezeTasks = mail.ReleasedTopic[[]string, bool]("hold-tasks", mail.InlineJSON)

func (c *Cluster) freezeForPeer(ctx context.Context, ids []string) (bool, error) {
	tasks := make([]task.Record, len(ids))
	for i, id := range ids {
		tasks[i].ID = id
	}
	return true, c.local.FreezeTasks(ctx, tasks)
}

// FreezeTasks is like the dispatcher's, but also for the tasks of other balancers, unless these are too
// old for it. It returns a *dispatch.StoreError if one does not answer in time.
func (b *Backend) FreezeTasks(ctx context.Context, tasks []task.Record) error {
	ids := map[uint32][]string{}
	for i := range tasks {
		if held, _ := b.c.journalState(tasks[i].Journal.ID); !held {
			ids[tasks[i].Journal.ID] = append(ids[tasks[i].Journal.ID], tasks[i].ID)
		}
	}
	for _, journal := range slices.Sorted(maps.Keys(ids)) {
		if _, err := freezeTasks.Ask(ctx, b.c.mail, journal, ids[journal]); err != nil {
			return b.AskFailed(fmt.Errorf("balancer %s holds some of the tasks: %w; ask again", b.c.holderName(journal), err))
		}
	}
	return b.Dispatcher.FreezeTasks(ctx, tasks)
}
