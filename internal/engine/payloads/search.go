package payloads

import (
	"context"
	"time"
)

// search is one pass of Collect through the blob store.
type search struct {
	p       *Payloads
	options CollectOptions
	own     ownership // as of the beginning
	found   Collected

	// postponed is true once a deletion was not allowed. The search then only counts, and another one follows after wait.
	postponed bool
	wait      time.Duration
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
	return s.abortUploads(ctx)
}

// deleteObjects also counts what each principal has in the store.
func (s *search) deleteObjects(ctx context.Context) error {
	counted, used := time.Time{}, map[string]int64{}
	if !s.options.DryRun {
		counted = s.p.usage.begin()
	}
	var gone []Entry
	for e, err := range s.p.list(ctx, s.own, "", 0) {
		if err != nil {
			return err
		}
		if e.TaskID == "" {
			continue // not an object of a balancer
		}
		needed := e.Used || time.Now().Before(e.KeepUntil) || s.p.pins.has(e.Key)
		if k, _ := parseKey(e.Key); needed && !e.Foreign && k.made.Before(counted) {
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
	var keys []string
	var size int64
	for _, e := range entries {
		keys = append(keys, e.Key)
		size += e.Size
	}
	return s.ifAllowed(ctx, int64(len(keys)), size, func() error { return s.p.store.Delete(ctx, keys...) })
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
		if err := s.ifAllowed(ctx, 1, 0, func() error { return s.p.store.Abort(ctx, u.Key, u.ID) }); err != nil {
			return err
		}
	}
	return nil
}

// ifAllowed makes and counts a deletion, if the store still owns what it did at the beginning of the search.
func (s *search) ifAllowed(ctx context.Context, objects, size int64, deletion func() error) error {
	needsOwnership := !s.options.DryRun && !s.options.Foreign
	if needsOwnership && !s.postponed {
		now, err := s.p.source.look(ctx)
		if err != nil {
			return err
		}
		s.wait = now.wait
		s.postponed = now.wait > 0 || now.tag != s.own.tag || now.untagged != s.own.untagged
	}
	if s.postponed {
		return nil
	}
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
