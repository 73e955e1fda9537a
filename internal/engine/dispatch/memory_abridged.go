package dispatch

import (
	"context"
	"log/slog"
	"slices"

	"golang.org/x/sync/errgroup"

	"reparto/internal/core/task"
)

// When memory is short, the state has only a part of a task's attempts; see balance.State.Abridged.
// This file adds the rest from the store, and likewise the content of a stored call that ends.

// completionBytes returns what a change adds to the size of a write by being incomplete. The read itself
// counts too, since it takes a part of the write's time.
func completionBytes(c *task.Change) int {
	if !isIncomplete(*c) {
		return 0
	}
	return 64<<10 + c.Abridged + c.Record.PayloadBytes
}

// completingStore is a Store that takes incomplete changes.
type completingStore struct {
	Store
	reads int // how many at a time
	log   *slog.Logger
}

// Write does not modify the changes, so the attempts that it reads are in memory only for one call.
func (s completingStore) Write(ctx context.Context, changes []task.Change) ([]task.Verdict, error) {
	if !slices.ContainsFunc(changes, isIncomplete) {
		return s.Store.Write(ctx, changes)
	}
	changes = slices.Clone(changes)
	if s.complete(ctx, changes) != nil {
		if _, err := s.Store.Write(ctx, nil); err != nil {
			return nil, err
		}
		// The store works. If a task still can't be read, it is damaged, which must not stop all others.
		if err := s.complete(ctx, changes); ctx.Err() != nil {
			return nil, context.Cause(ctx)
		} else if err != nil {
			s.log.Error("a task's earlier attempts or metadata can't be read; it goes on without them", "error", err)
		}
	}
	return s.Store.Write(ctx, changes)
}

func isIncomplete(c task.Change) bool { return c.Abridged > 0 || lacksCallContent(&c) }

// complete completes all incomplete changes whose tasks it can read, and returns the first error.
func (s completingStore) complete(ctx context.Context, changes []task.Change) error {
	var reads errgroup.Group
	reads.SetLimit(s.reads)
	for i := range changes {
		if c := &changes[i]; isIncomplete(*c) {
			reads.Go(func() error { return s.completeOne(ctx, c) })
		}
	}
	return reads.Wait()
}

func (s completingStore) completeOne(ctx context.Context, c *task.Change) error {
	stored, err := s.Get(ctx, c.Record.ID)
	if err != nil || stored == nil {
		c.FromAttempt, c.Resumed = 1, true // the store must not rely on the texts that it has
		return err
	}
	r, trimmed := *c.Record, 0
	if lacksCallContent(c) {
		r.Payload, r.Metadata = stored.Payload, stored.Metadata
	}
	if c.Abridged > 0 {
		r.Attempts, trimmed = task.CompleteAttempts(r.Attempts, stored.Attempts)
	}
	if trimmed > 0 {
		c.FromAttempt, c.Resumed = min(c.FromAttempt, trimmed), true
	}
	c.Record, c.Abridged = &r, 0
	return nil
}

// completeRecord adds the stored attempts to a record of the state, if it is abridged. The error is a
// *StoreError.
func (d *Dispatcher) completeRecord(ctx context.Context, r *task.Record, abridged bool) (*task.Record, error) {
	if !abridged {
		return r, nil
	}
	stored, err := d.get(ctx, r.ID)
	if err != nil {
		return nil, err
	}
	if stored != nil {
		r.Attempts, _ = task.CompleteAttempts(r.Attempts, stored.Attempts)
	}
	return r, nil
}
