package typed

import (
	"context"
	"fmt"
	"strings"

	"reparto/client/schedules"
)

// Schedule says when a function runs: it needs Every or Cron. Its Task may have further options.
type Schedule = schedules.Schedule

// Schedule stores a schedule whose tasks have this argument, the job's options and what the middleware of c adds.
// Every instance of a program may call it at each start: each tick still has one task, and a schedule that an
// operator has paused stays paused.
//
// It replaces the schedule with the same ID, which is the job's name by default, with ":" for "/". So a second
// schedule of one job needs an ID of its own, and gets an error if it has none. A schedule outlives the
// program; package client/schedules deletes it.
func (j Job[In]) Schedule(ctx context.Context, c *Client, in In, s Schedule) error {
	t, err := j.Task(ctx, c, in, optionsOf(s.Task))
	if err != nil {
		return err
	}
	return put(ctx, c, s, t)
}

// Schedule stores a schedule for the function, like Job.Schedule.
func (f Function[In, Out]) Schedule(ctx context.Context, c *Client, in In, s Schedule) error {
	if c == nil {
		return f.errNoClient()
	}
	t, err := f.prepare(ctx, c, in, optionsOf(s.Task))
	if err != nil {
		return err
	}
	return put(ctx, c, s, t)
}

func put(ctx context.Context, c *Client, s Schedule, t Options) error {
	stored, hasOwnID, ownMetadata := schedules.New(c), s.ID != "", s.Task.Metadata
	s.Task = scheduledTask(t)
	if hasOwnID {
		defaultIDs.forget(s.ID)
		_, err := stored.Put(ctx, s)
		return err
	}
	s.ID = strings.ReplaceAll(t.Function, "/", ":")
	given := s
	given.Task.Metadata = ownMetadata // middleware may add a trace ID, which differs each time
	replaces, err := defaultIDs.wouldReplace(ctx, stored, given)
	if err != nil {
		return err
	}
	if replaces {
		return fmt.Errorf("this program has already put another schedule of %s under the ID %q: "+
			"give each schedule its own Schedule.ID, or give that ID to replace it", t.Function, s.ID)
	}
	info, err := stored.Put(ctx, s)
	if err == nil {
		defaultIDs.record(given, info.Schedule)
	}
	return err
}

func optionsOf(t schedules.Task) Options {
	return Options{
		Function: t.Function, Payload: t.Payload, Key: t.Key, Metadata: t.Metadata, Priority: t.Priority,
		MaxAttempts: t.MaxAttempts, Backoff: t.Backoff, AttemptTimeout: t.AttemptTimeout, TTL: t.TTL,
		Retention: t.Retention, FailedRetention: t.FailedRetention, OnFinish: t.OnFinish, Manual: t.Manual,
		Unique: t.Unique, UniqueUntilStart: t.UniqueUntilStart,
	}
}

func scheduledTask(t Options) schedules.Task {
	return schedules.Task{
		Function: t.Function, Payload: t.Payload, Key: t.Key, Metadata: t.Metadata, Priority: t.Priority,
		MaxAttempts: t.MaxAttempts, Backoff: t.Backoff, AttemptTimeout: t.AttemptTimeout, TTL: t.TTL,
		Retention: t.Retention, FailedRetention: t.FailedRetention, OnFinish: t.OnFinish, Manual: t.Manual,
		Unique: t.Unique, UniqueUntilStart: t.UniqueUntilStart,
	}
}
