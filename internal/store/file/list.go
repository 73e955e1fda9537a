package file

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"reparto/internal/core/task"
	"reparto/internal/store/record"
)

// maxLooks is the maximum number of tasks that one List reads, which takes a few
// milliseconds. To find metadata, it must also read payloads: contentPerLook bytes of them
// count as much as a task.
const (
	maxLooks       = 10_000
	contentPerLook = 4 << 10
)

// List returns a page of records in descending order of their ids, without payloads,
// metadata, results and attempts. next continues the list as Query.Before, and is empty
// at the end. List reads at most 10,000 tasks, so a page may be short.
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

// source is a key range of records that ends before Query.Before. It is read backwards.
type source struct {
	it   *pebble.Iterator
	head int // length of the key before the id
}

func (c source) id() []byte { return c.it.Key()[c.head:] }

func (in *instance) list(ctx context.Context, q task.Query) (page []task.Record, next string, err error) {
	sources, err := in.sources(q)
	defer func() {
		for _, c := range sources {
			err = errors.Join(err, c.it.Close())
		}
	}()
	if err != nil {
		return nil, "", err
	}
	var d record.Decoder
	for looks := 0; ; looks++ {
		c, ok := last(sources)
		if !ok {
			return page, "", nil
		}
		if len(page) >= q.Limit || looks >= maxLooks {
			return page, next, nil
		}
		if looks%contextEvery == 0 && ctx.Err() != nil {
			return nil, "", context.Cause(ctx)
		}
		next = string(c.id())
		value, err := c.it.ValueAndErr()
		if err != nil {
			return nil, "", err
		}
		r := task.Record{Task: task.Task{ID: next}}
		matches, err := matching(&d, value, &r, &q)
		if matches && err == nil && len(q.Metadata) > 0 {
			var read int
			matches, read, err = in.matchesMetadata(&d, &r, &q)
			looks += read / contentPerLook
		}
		if err != nil {
			return nil, "", fmt.Errorf("task %s: %w", next, err)
		}
		if matches {
			if page == nil { // records are large, so growing the page is slow
				page = make([]task.Record, 0, min(q.Limit, maxLooks))
			}
			page = append(page, r)
		}
		if !c.it.Prev() && c.it.Error() != nil {
			return nil, "", c.it.Error()
		}
	}
}

// matching reads value into r and reports whether the query selects it, regardless of its
// metadata.
func matching(d *record.Decoder, value []byte, r *task.Record, q *task.Query) (bool, error) {
	if q.Function != "" || q.State != task.None {
		var head task.Record
		if _, err := d.Record(value, &head, record.Head); err != nil {
			return false, err
		}
		if q.Function != "" && head.Function != q.Function || q.State != task.None && head.State != q.State {
			return false, nil
		}
	}
	want := record.Listed
	if q.Worker != "" {
		want = record.All
	}
	_, err := d.Record(value, r, want)
	matches := err == nil && q.Matches(r)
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
	return matches, read, err
}

// sources returns iterators over all ranges that may contain selected tasks, each at
// its last task. All see the same snapshot. The caller must close them, also after an
// error.
func (in *instance) sources(q task.Query) ([]source, error) {
	var prefixes []string
	if !q.State.Terminal() {
		prefixes = append(prefixes, unfinishedPrefix)
	}
	for _, state := range finishedStates {
		if q.State == task.None || q.State == state {
			prefixes = append(prefixes, string(appendFinishedKey(nil, state, "")))
		}
	}
	var sources []source
	for _, prefix := range prefixes {
		o := &pebble.IterOptions{LowerBound: []byte(prefix + q.Prefix), UpperBound: after(prefix)}
		if end := q.End(); end != "" {
			o.UpperBound = []byte(prefix + end)
		}
		var it *pebble.Iterator
		var err error
		if len(sources) == 0 {
			it, err = in.view.NewIter(o)
		} else {
			it, err = sources[0].it.Clone(pebble.CloneOptions{IterOptions: o})
		}
		if err != nil {
			return sources, err
		}
		sources = append(sources, source{it, len(prefix)})
		if !it.Last() && it.Error() != nil {
			return sources, it.Error()
		}
	}
	return sources, nil
}

// last returns the source with the greatest id. ok is false if all are at their end.
func last(sources []source) (best source, ok bool) {
	for _, c := range sources {
		if c.it.Valid() && (!ok || string(c.id()) > string(best.id())) {
			best, ok = c, true
		}
	}
	return best, ok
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
