package payloads

import (
	"context"
	"errors"
	"time"

	"reparto/internal/engine/dispatch"
)

// search is one pass of Collect through the blob store.
type search struct {
	p       *Payloads
	options CollectOptions
	own     ownership // as of the beginning
	found   Collected
	counted time.Time // objects from this time on count against quotas as new uploads, not by the listing

	// postponed is true once a deletion was not allowed. The search then only counts, and another one follows after wait.
	postponed bool
	wait      time.Duration
	// markErr is a failure to read or swap the marks of used objects. The search goes on without those objects.
	markErr error
}

func (s *search) run(ctx context.Context) (err error) {
	s.p.collecting.Lock()
	defer s.p.collecting.Unlock()
	s.own, err = s.p.source.look(ctx)
	if err != nil {
		return err
	}
	if err := s.deleteObjects(ctx); err != nil {
		return err
	}
	if err := s.abortUploads(ctx); err != nil || s.markErr == nil {
		return err
	}
	return errAbandonedStay(s.markErr)
}

// deleteObjects also counts what each principal has in the store.
func (s *search) deleteObjects(ctx context.Context) error {
	used := map[string]int64{}
	if !s.options.DryRun {
		s.counted = s.p.usage.begin()
	}
	var gone []Entry
	annotate := func(step []Entry) {
		if s.options.Abandoned && s.markErr == nil {
			s.markErr = s.p.findAbandoned(ctx, step)
		}
	}
	for e, err := range s.p.list(ctx, listing{own: s.own, annotate: annotate}) {
		if err != nil {
			return err
		}
		if e.TaskID == "" {
			continue // not an object of a balancer
		}
		mayGetTask := time.Now().Before(e.KeepUntil) && e.abandoned == nil
		needed := e.Used || mayGetTask || s.p.pins.has(e.Key)
		if k, _ := parseKey(e.Key); needed && !e.Foreign && k.made.Before(s.counted) {
			used[k.owner] += e.Size
		}
		spared := !needed && e.Foreign && !s.options.Foreign
		if spared {
			s.found.Foreign++
			s.found.ForeignBytes += e.Size
		}
		if needed || spared {
			s.found.Kept++
			s.found.KeptBytes += e.Size
			continue
		}
		gone = append(gone, e)
		if len(gone) == collectStep { // stores delete several objects at a time
			if err := s.remove(ctx, gone); err != nil {
				return err
			}
			gone = gone[:0]
		}
	}
	if err := s.remove(ctx, gone); err != nil {
		return err
	}
	if !s.options.DryRun {
		s.p.usage.listing(used)
		s.p.foreign.Store(&[2]int64{s.found.Foreign, s.found.ForeignBytes})
	}
	return nil
}

func (s *search) remove(ctx context.Context, entries []Entry) error {
	if len(entries) == 0 {
		return nil
	}
	allowed, err := s.mayDelete(ctx)
	if !allowed {
		return err
	}
	errs := make([]error, len(entries))
	if !s.options.DryRun {
		errs = s.p.used.condemn(ctx, entries)
	}
	var keys []string
	var size int64
	for i, e := range entries {
		if errs[i] == nil {
			keys, size = append(keys, e.Key), size+e.Size
			continue
		}
		s.found.Kept++
		s.found.KeptBytes += e.Size
		if !errors.Is(errs[i], dispatch.ErrChanged) { // else a request has named the object again
			s.markErr = errs[i]
		}
	}
	err = s.delete(int64(len(keys)), size, func() error { return s.p.store.Delete(ctx, keys...) })
	for i, e := range entries {
		isFreed := err == nil && errs[i] == nil && !s.options.DryRun
		if k, _ := parseKey(e.Key); isFreed && !k.made.Before(s.counted) {
			s.p.usage.refund(k.owner, e.Size)
		}
	}
	return err
}

// abortUploads deletes the uploads that were begun and left.
func (s *search) abortUploads(ctx context.Context) error {
	for u, err := range s.p.store.Unfinished(ctx) {
		if err != nil {
			return s.p.failed(err)
		}
		k, ok := parseKey(u.Key)
		mayGo := s.options.Foreign || s.own.covers(k)
		if !ok || !mayGo || time.Since(k.made) < s.p.opt.Keep {
			continue
		}
		allowed, err := s.mayDelete(ctx)
		if allowed {
			err = s.delete(1, 0, func() error { return s.p.store.Abort(ctx, u.Key, u.ID) })
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// mayDelete reports whether the store still owns what it did at the beginning of the search.
func (s *search) mayDelete(ctx context.Context) (bool, error) {
	needsOwnership := !s.options.DryRun && !s.options.Foreign
	if needsOwnership && !s.postponed {
		now, err := s.p.source.look(ctx)
		if err != nil {
			return false, err
		}
		s.wait = now.wait
		s.postponed = now.wait > 0 || now.tag != s.own.tag || now.untagged != s.own.untagged
	}
	return !s.postponed, nil
}

// delete makes and counts a deletion.
func (s *search) delete(objects, size int64, deletion func() error) error {
	if !s.options.DryRun {
		if err := deletion(); err != nil {
			return s.p.failed(err)
		}
		s.p.count.deleted.Add(objects)
	}
	s.found.Deleted += objects
	s.found.DeletedBytes += size
	return nil
}
