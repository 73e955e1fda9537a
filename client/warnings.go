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

// outboxWarnings logs the warnings of the functions that encode outbox rows. Those functions have no Client whose log
// they could use.
var outboxWarnings warn.Log

// warnOfEmptyPipes warns about tasks that would get an empty payload through After.Pipe. That option makes the result
// of an earlier task the payload of a later one. The payload is empty if the earlier task's function is defined without
// a result.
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
		// Remember t's function, in case a later task takes t's result as its payload. Skip a manual task: an API call
		// supplies its result, so it can have one even if its function is defined without a result.
		if !t.Manual {
			functions[t.ID] = t.Function
		}
	}
}

// unfinishedSearch is a timeout. When DeleteTasks finds nothing to delete, it searches at most this long for unfinished
// tasks that match its filter, so that it can warn that they were skipped.
const unfinishedSearch = 2 * time.Second

// warnOfUnfinished warns if f selects unfinished tasks, which DeleteTasks never deletes. DeleteTasks calls it after it
// has found no finished task.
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

// firstTask returns a task that f selects. It returns the zero TaskInfo if there is none, or if the search fails.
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
