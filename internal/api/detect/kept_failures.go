package detect

import (
	"cmp"
	"context"
	"slices"
	"time"

	"reparto/internal/api/explain"
	"reparto/internal/core/task"
	"reparto/internal/engine/problem"
)

// Limits of the search for tasks that replay a kept failure.
const (
	// replayPage is how many scheduled tasks of a function are listed, and replayCandidates how many of those are read.
	replayPage, replayCandidates = 1000, 10
	replayTimeLimit              = 3 * time.Second
)

// Store reads stored tasks; see dispatch.Dispatcher.
type Store interface {
	explain.SavesReader
	ListTasks(ctx context.Context, q task.Query) (page []task.Record, next string, err error)
	Task(ctx context.Context, id string) (*task.Record, error)
}

// detectKeptFailures finds the steps whose kept failures make tasks of these functions retry or snooze. A read that
// fails leaves its tasks out.
func detectKeptFailures(ctx context.Context, found problem.Findings, store Store, functions []string) {
	ctx, cancel := context.WithTimeout(ctx, replayTimeLimit)
	defer cancel()
	for _, function := range functions {
		isListed := map[string]bool{}
		for _, id := range replayingTasks(ctx, store, function) {
			r, err := store.Task(ctx, id)
			if err != nil || r == nil {
				continue
			}
			replay, err := explain.ReadKeptReplay(ctx, store, r)
			if err != nil || replay == nil {
				continue
			}
			steps := task.FewNames(replay.Steps)
			if !isListed[steps] {
				isListed[steps] = true
				details := problem.Details("task_id", id)
				found.Add(problem.Fact{Kind: problem.KeptFailure, Function: function, Subject: steps, Details: details})
			}
		}
	}
}

// replayingTasks returns the IDs of some tasks that may replay a kept failure, those with the most attempts first.
func replayingTasks(ctx context.Context, store Store, function string) (ids []string) {
	page, _, _ := store.ListTasks(ctx, task.Query{Function: function, State: task.Scheduled, Limit: replayPage})
	page = slices.DeleteFunc(page, func(r task.Record) bool {
		return !r.MayReplayFailure() || r.Run().UntimedWaits() != 0
	})
	slices.SortStableFunc(page, func(a, b task.Record) int {
		return cmp.Compare(b.LastAttempt().Number, a.LastAttempt().Number)
	})
	for i := range min(len(page), replayCandidates) {
		ids = append(ids, page[i].ID)
	}
	return ids
}
