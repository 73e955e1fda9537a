package scheduler

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"reparto/internal/core/schedule"
	"reparto/internal/wire/loop"
)

// Refresh makes Run read all schedules again, because another balancer has changed one. It does
// not block.
func (s *Scheduler) Refresh() { loop.Wake(s.outdated) }

// SetFile makes Run store these valid definitions as the schedules of the balancer's file, and
// delete the file's other schedules. Unchanged entries keep their state. SetFile takes over the
// slice and does not block. If the definitions exceed a limit, it changes nothing.
func (s *Scheduler) SetFile(all []schedule.Definition) error {
	if len(all) > s.opt.MaxSchedules {
		return fmt.Errorf("it has %d schedules; at most %d are allowed (--max-schedules)", len(all), s.opt.MaxSchedules)
	}
	for i := range all {
		d := &all[i]
		content, err := json.Marshal(d)
		if err == nil {
			err = s.checkSize(d)
		}
		if err != nil {
			return fmt.Errorf("schedule %s: %w", d.ID, err)
		}
		d.FileHash = fmt.Sprintf("%.16x", sha256.Sum256(content))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.file = &all
	loop.Wake(s.outdated)
	return nil
}

// runLoads follows changes of the file and those of other balancers.
func (s *Scheduler) runLoads(ctx context.Context) {
	var regularly <-chan time.Time
	if s.opt.Delay != nil {
		regularly = time.Tick(loadPause)
	}
	for {
		select {
		case <-ctx.Done():
			return
		case <-regularly:
		case <-s.outdated:
		}
		if s.loadUntilDone(ctx) {
			loop.Sleep(ctx, retryPause) // a series of changes causes few loads
		}
	}
}

// quietTries is how often a load fails before that is logged. The dispatcher logs most failures
// of the store.
const quietTries = 60

// loadUntilDone stores the file and reads all schedules. It returns false if ctx ends first.
func (s *Scheduler) loadUntilDone(ctx context.Context) bool {
	for tries := 1; ctx.Err() == nil; tries++ {
		select {
		case <-s.outdated:
		default:
		}
		err := s.storeFile(ctx)
		if err == nil {
			err = s.load(ctx)
		}
		if err == nil {
			return true
		}
		if tries == quietTries {
			s.opt.Log.Warn("the schedules can't be loaded; trying again until they are", "error", err)
		}
		loop.Sleep(ctx, retryPause)
	}
	return false
}

// load reads all schedules, and plans a step for each that may need one here.
func (s *Scheduler) load(ctx context.Context) error {
	before, ranks := s.Stats(), s.newRanking()
	for found, err := range s.All(ctx, "") {
		if err != nil {
			return err
		}
		was, known := before[found.ID]
		delete(before, found.ID)
		next, rank := found.NextDue(), ranks.of(found.ID, found.Function)
		s.mu.Lock()
		stats := s.statsOf(found.ID)
		stats.function, stats.rank, stats.busy = found.Function, rank, isBusy(found)
		if rank != first { // else the step does that
			stats.Next, stats.Paused = next, found.Paused
		}
		s.mu.Unlock()
		unchanged := known && was.rank == rank && was.Paused == found.Paused && was.Next.Equal(next)
		switch {
		case rank == first && (!unchanged || isBusy(found)):
			s.plan(found.ID, s.Now())
		case !found.Exists(): // it can't be read, which the step reports
			s.plan(found.ID, s.Now())
		case next.IsZero():
		case rank == backup, s.Now().Sub(next) > s.opt.Grace: // the rankings of the balancers may disagree
			s.plan(found.ID, next.Add(backupDelay))
		}
	}
	for id := range before { // the step finds out whether it was deleted
		s.plan(id, s.Now())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.loaded = true
	return nil
}

// storeFile stores the definitions of the last SetFile, unless that was done.
func (s *Scheduler) storeFile(ctx context.Context) error {
	s.mu.Lock()
	file := s.file
	s.mu.Unlock()
	if file == nil {
		return nil
	}
	changes := map[string]*schedule.Definition{} // nil: delete
	for _, d := range *file {
		changes[d.ID] = &d
	}
	for found, err := range s.All(ctx, "") {
		if err != nil {
			return err
		}
		if d := changes[found.ID]; d != nil && d.FileHash == found.FileHash {
			delete(changes, found.ID)
		} else if found.FileHash != "" {
			changes[found.ID] = d
		}
	}
	for id, d := range changes {
		if err := s.storeEntry(ctx, id, d); err != nil {
			return err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.file == file {
		s.file = nil
	}
	return nil
}

// storeEntry stores an entry of the file, or deletes it if d is nil. Another balancer with the
// same file may have done so just now.
func (s *Scheduler) storeEntry(ctx context.Context, id string, d *schedule.Definition) error {
	_, err := s.transact(ctx, id, func(t *transaction) error {
		switch {
		case t.unreadable != nil:
			return t.unreadable
		case d == nil && t.FileHash != "":
			t.Delete()
		case d != nil && t.FileHash == "" && t.Paused && !d.Paused:
			resumable := *d // nobody could resume a schedule of the file, so it stays one of the API
			resumable.FileHash = ""
			return t.PutKeepingPause(s.Now(), t.Recount(resumable, false), s.Zone)
		case d != nil && t.FileHash != d.FileHash:
			return t.Put(s.Now(), t.Recount(*d, false), s.Zone)
		}
		return nil
	})
	if errors.Is(err, ErrUnreadable) { // must not block the other entries
		s.opt.Log.Warn("an entry of the file is not applied, because the stored schedule can't be read", "schedule", id, "error", err)
		return nil
	}
	if err != nil {
		return err
	}
	if d == nil {
		s.opt.Log.Info("a schedule is deleted, because it is no longer in the file", "schedule", id)
	} else {
		s.opt.Log.Info("a schedule of the file is new or has changed", "schedule", id)
		s.plan(id, s.Now())
	}
	return nil
}
