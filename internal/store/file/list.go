package file

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"reparto/internal/core/task"
	"reparto/internal/store/listing"
	"reparto/internal/store/record"
)

// maxLooks is the maximum number of tasks that one List reads, which takes a few
// milliseconds. To find metadata, it must also read payloads: contentPerLook bytes of them
// count as much as a task.
const (
	maxLooks       = 10_000
	contentPerLook = 4 << 10
)

// List returns a page of records in the order of the query, without payloads,
// metadata, results and attempts. next continues the list as Query.Before, and is empty
// at the end. List reads at most 10,000 records, so a page may be short.
func (s *Store) List(ctx context.Context, q task.Query) (page []task.Record, next string, err error) {
	q.Limit = max(q.Limit, 1)
	page, next, err = readPage(ctx, s, func(in *instance) ([]task.Record, string, error) { return in.list(ctx, q) })
	if err != nil && err != errClosed {
		err = fmt.Errorf("list tasks: %w", err)
	}
	return page, next, err
}

// Forgettable returns a page of the finished tasks with a ForgetAt up to the given
// time, oldest first. It blocks for the disk.
func (s *Store) Forgettable(ctx context.Context, at time.Time, p task.Page) (page []task.Record, next string, err error) {
	page, next, err = readPage(ctx, s, func(in *instance) ([]task.Record, string, error) { return in.forgettable(ctx, at, p) })
	if err != nil && err != errClosed {
		err = fmt.Errorf("list tasks to be forgotten: %w", err)
	}
	return page, next, err
}

// readPage is like reading, for functions that return pages.
func readPage(ctx context.Context, s *Store, f func(*instance) ([]task.Record, string, error)) (page []task.Record, next string, err error) {
	type answer struct {
		page []task.Record
		next string
	}
	a, err := reading(ctx, s, func(in *instance) (a answer, err error) {
		a.page, a.next, err = f(in)
		return a, err
	})
	return a.page, a.next, err
}

func (in *instance) list(ctx context.Context, q task.Query) (page []task.Record, next string, err error) {
	s := &search{q: &q}
	if s.records, err = in.view.NewIter(nil); err != nil {
		return nil, "", err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	var functions listing.Functions
	if s.hasGroups() {
		functions = s.functions
	}
	sources, err := listing.Plan(&q, in.indexed.Load(), functions)
	if err != nil {
		return nil, "", err
	}
	var cursors []*cursor
	for _, source := range sources {
		some, err := s.cursors(source)
		if err != nil {
			return nil, "", err
		}
		cursors = append(cursors, some...)
	}
	return in.fillPage(ctx, s, cursors)
}

// fillPage merges the cursors, until the page is full or maxLooks tasks were read.
func (in *instance) fillPage(ctx context.Context, s *search, cursors []*cursor) (page []task.Record, next string, err error) {
	for looks, children := 0, 0; ; {
		c := first(cursors)
		if c == nil {
			return page, "", nil
		}
		if len(page) >= s.q.Limit || looks+children/listing.ChildrenPerLook >= maxLooks {
			return page, next, nil
		}
		if looks%contextEvery == 0 && ctx.Err() != nil {
			return nil, "", context.Cause(ctx)
		}
		next = c.at.position
		if s.q.NoParent && task.IsChildID(s.id(c)) {
			children++
			if err := c.next(); err != nil {
				return nil, "", err
			}
			continue
		}
		looks++
		id, value, err := s.record(c)
		r, matches := task.Record{Task: task.Task{ID: id}}, false
		if value != nil && err == nil {
			matches, err = matching(&s.dec, value, &r, s.q)
			if errors.Is(err, errDamaged) {
				in.salvage(&r, c.at.state, err)
				matches, err = s.q.Matches(&r), nil
			}
		}
		matches = matches && (c.of == task.None || c.of == r.State) // else the entry is left over
		if matches && err == nil && len(s.q.Metadata) > 0 {
			var read int
			matches, read, err = in.matchesMetadata(&s.dec, &r, s.q)
			looks += read / contentPerLook
		}
		if err != nil {
			return nil, "", fmt.Errorf("task %s: %w", id, err)
		}
		if matches {
			if page == nil { // records are large, so growing the page is slow
				page = make([]task.Record, 0, min(s.q.Limit, maxLooks))
			}
			page = append(page, r)
		}
		if err := c.next(); err != nil {
			return nil, "", err
		}
	}
}

// matching reads value into r and reports whether the query selects it, regardless of its
// metadata.
func matching(d *record.Decoder, value []byte, r *task.Record, q *task.Query) (bool, error) {
	if q.Function != "" || q.State != task.None {
		var head task.Record
		_, err := d.Record(value, &head, record.Head) // the second decoding has the error again
		if err == nil && (q.Function != "" && head.Function != q.Function || q.State != task.None && head.State != q.State) {
			return false, nil
		}
	}
	want := record.Listed
	if q.Worker != "" {
		want = record.All
	}
	_, err := d.Record(value, r, want)
	matches := err == nil && q.Matches(r)
	r.ListedAttempt = r.LastAttempt()
	r.Attempts, r.Outcome.Result, r.PayloadBytes, r.CountedLost = nil, nil, 0, r.LostAttempts // not in listings
	return matches, err
}

// matchesMetadata reports whether a task has the metadata of the query, and how many bytes
// it had to read.
func (in *instance) matchesMetadata(d *record.Decoder, r *task.Record, q *task.Query) (matches bool, read int, err error) {
	_, err = in.body([]byte(contentPrefix+r.ID), func(v []byte) error {
		read = len(v)
		metadata, err := d.Metadata(v)
		matches = q.MatchesMetadata(metadata)
		return err
	})
	if isLasting(err) {
		in.damaged(fmt.Errorf("task %s: %w", r.ID, err))
		return false, read, nil
	}
	return matches, read, err
}

// forgettable reads the retention index, oldest first.
func (in *instance) forgettable(ctx context.Context, at time.Time, p task.Page) (page []task.Record, next string, err error) {
	from := []byte(forgetPrefix)
	if p.After != "" {
		from = append([]byte(forgetPrefix+p.After), 0) // the first key after p.After
	}
	it, err := in.view.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: forgetBound(at)})
	if err != nil {
		return nil, "", err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	for ok := it.First(); ok; ok = it.Next() {
		if len(page) >= max(p.Limit, 1) {
			return page, next, nil
		}
		next = string(it.Key()[len(forgetPrefix):])
		if len(page)%contextEvery == 0 && ctx.Err() != nil {
			return nil, "", context.Cause(ctx)
		}
		value, err := it.ValueAndErr()
		if err != nil {
			return nil, "", err
		}
		r, err := forgetEntry(it.Key(), value)
		if err != nil {
			return nil, "", err
		}
		page = append(page, r)
	}
	return page, "", it.Error()
}
