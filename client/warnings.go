package client

import (
	"context"
	"slices"
	"time"

	"reparto/internal/wire/warn"
)

func init() {
	warn.Of = func(c any) *warn.Log { return &c.(*Client).warnings }
}

// outboxWarnings is for the functions that encode rows, which have no Client.
var outboxWarnings warn.Log

// warnOfEmptyPipes checks the tasks that get the result of an earlier one of them as their payload.
func warnOfEmptyPipes(log *warn.Log, tasks []DurableTask) {
	if !slices.ContainsFunc(tasks, func(t DurableTask) bool { return t.After.Pipe }) {
		return
	}
	functions := map[string]string{}
	for i := range tasks {
		t := &tasks[i]
		if t.After.Pipe && len(t.After.IDs) == 1 {
			log.Piped(warn.Pipe{From: functions[t.After.IDs[0]], To: t.Function, ID: t.ID})
		}
		if !t.Manual { // else its result is an answer
			functions[t.ID] = t.Function
		}
	}
}

// unfinishedSearch is how long DeleteTasks may look for the reason why it has found nothing.
const unfinishedSearch = 2 * time.Second

// warnOfUnfinished checks a filter with which DeleteTasks has found no finished task.
func (c *Client) warnOfUnfinished(ctx context.Context, f Filter) {
	if f.State != "" && !f.State.unfinished() {
		return
	}
	first := c.firstTask(ctx, f)
	switch {
	case first.State.unfinished():
		c.warnings.NothingDeleted(first.Function, first.ID)
	case f.State.unfinished() || f.Waiting:
		c.warnings.NothingDeleted(f.Function, "")
	}
}

// firstTask returns a task that f selects. It is zero if there is none, or if the search fails.
func (c *Client) firstTask(ctx context.Context, f Filter) TaskInfo {
	ctx, cancel := context.WithTimeout(ctx, unfinishedSearch)
	defer cancel()
	o := PageOptions{Size: 1}
	for {
		page, next, err := c.ListPage(ctx, f, o)
		if len(page) > 0 {
			return page[0]
		}
		if err != nil || next == "" {
			return TaskInfo{}
		}
		o.Token = next
	}
}

func (s State) unfinished() bool { return s == Scheduled || s == Queued || s == Running }
