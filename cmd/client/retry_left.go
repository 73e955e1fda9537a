package main

import (
	"context"
	"slices"
	"strings"
	"time"

	"reparto/client"
	"reparto/gen/reason"
)

// A retry leaves the tasks cancelled that come after the retried ones. This file says so.

const (
	leftSearch   = 2 * time.Second // how long the search for them may take
	maxLeftNamed = 20
	retryAllLeft = "client retry --all --reason " + string(reason.DependencyFailed)
)

var dependencyFailed = client.Filter{State: client.Cancelled, Reason: string(reason.DependencyFailed)}

// leftTasks holds the tasks that dependencies have cancelled, by their first cause. They are read once.
type leftTasks struct {
	byCause map[string][]client.TaskInfo
	partial bool
}

// note says which tasks stay cancelled after the retry of one.
func (l *leftTasks) note(ctx context.Context, c *caller, id string) {
	if l.byCause == nil {
		l.byCause = map[string][]client.TaskInfo{}
		ctx, cancel := context.WithTimeout(ctx, leftSearch)
		defer cancel()
		for t, err := range c.client.List(ctx, dependencyFailed) {
			if l.partial = err != nil && ctx.Err() != nil; t.Cause != nil {
				l.byCause[t.Cause.ID] = append(l.byCause[t.Cause.ID], t)
			}
		}
	}
	left := l.byCause[id]
	if l.partial {
		c.notef("tasks that depend on %s may stay cancelled; to retry all that a dependency has cancelled: %s", clean(id), retryAllLeft)
	}
	if l.partial || len(left) == 0 {
		return
	}
	command := retryAllLeft
	if last := lastTasks(left); len(last) <= maxLeftNamed {
		command = "client retry -- " + strings.Join(last, " ")
	}
	c.notef("left cancelled: %s after %s; to continue: %s", count(len(left), "dependent", "dependents"), clean(id), command)
}

// lastTasks returns the IDs of those tasks that none of the others names. Their retry includes the rest.
func lastTasks(tasks []client.TaskInfo) (ids []string) {
	named := map[string]bool{}
	for _, t := range tasks {
		for _, id := range t.After.IDs {
			named[id] = true
		}
	}
	for _, t := range tasks {
		ids = append(ids, t.ID)
	}
	return slices.DeleteFunc(ids, func(id string) bool { return named[id] })
}

// retryAll is Client.RetryTasks, but also says how many tasks that dependencies have cancelled remain.
func (c *caller) retryAll(to *client.Client, ctx context.Context, f client.Filter, o client.BulkOptions) (client.BulkResult, error) {
	r, err := to.RetryTasks(ctx, f, o)
	if err != nil || r.Changed == 0 {
		return r, err
	}
	ctx, cancel := context.WithTimeout(ctx, leftSearch)
	defer cancel()
	left, unknown := to.RetryTasks(ctx, dependencyFailed, client.BulkOptions{DryRun: true})
	if n := left.Matched + left.Ordered; unknown != nil {
		c.notef("dependents of these tasks may stay cancelled; to retry all that a dependency has cancelled: %s", retryAllLeft)
	} else if n > 0 {
		c.notef("still cancelled because of a dependency, among all tasks: %d; to continue: %s", n, retryAllLeft)
	}
	return r, nil
}
