package file

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2"

	"reparto/internal/core/task"
	"reparto/internal/store/listing"
	"reparto/internal/store/record"
)

// listed is a task that a listing may contain.
type listed struct {
	position string     // in the order of the query; empty at the end of a cursor
	state    task.State // None: unfinished
}

// cursor yields tasks in descending order of their positions: from an iterator, or from a sorted list.
type cursor struct {
	at     listed
	it     *pebble.Iterator
	head   int // length of a key before the position
	order  task.ListOrder
	of     task.State // the state of an index in W, else None
	sorted []listed   // ascending
}

// move sets at to the iterator's entry, if it is valid.
func (c *cursor) move(valid bool) error {
	if !valid {
		c.at.position = ""
		return c.it.Error()
	}
	if c.of != task.None {
		var err error
		if _, c.head, err = functionIn(c.it.Key()); err != nil {
			return err
		}
	}
	c.at.position = string(c.it.Key()[c.head:])
	if c.order == task.ByID {
		return nil
	}
	value, err := c.it.ValueAndErr()
	if len(value) > 0 {
		c.at.state = task.State(value[0])
	}
	if err == nil && len(c.at.position) <= task.PositionTimeSize {
		err = fmt.Errorf("an index has the key %x: %w", c.it.Key(), errDamaged)
	}
	return err
}

func (c *cursor) next() error {
	if c.it != nil {
		return c.move(c.it.Prev())
	}
	c.at = listed{}
	if last := len(c.sorted) - 1; last >= 0 {
		c.at, c.sorted = c.sorted[last], c.sorted[:last]
	}
	return nil
}

// search reads the indexes and records for one page of a query. All its iterators see the same snapshot.
type search struct {
	q       *task.Query
	records *pebble.Iterator   // finds the record of an entry
	opened  []*pebble.Iterator // the others
	dec     record.Decoder
	key     []byte
}

func (s *search) close() (err error) {
	for _, it := range append(s.opened, s.records) {
		err = errors.Join(err, it.Close())
	}
	return err
}

// functions implements listing.Functions.
func (s *search) functions(state task.State) (names []string, _ error) {
	prefix := appendIndexPrefix(nil, &listing.Range{State: state})
	it, err := s.records.Clone(pebble.CloneOptions{IterOptions: &pebble.IterOptions{LowerBound: prefix, UpperBound: after(string(prefix))}})
	if err != nil {
		return nil, err
	}
	s.opened = append(s.opened, it)
	for ok := it.Last(); ok && len(names) <= listing.MaxFunctions; {
		name, head, err := functionIn(it.Key())
		if err != nil {
			return nil, err
		}
		names = append(names, string(name))
		ok = it.SeekLT(slices.Clone(it.Key()[:head]))
	}
	return names, it.Error()
}

// cursors returns the cursors of a source, each at its first task.
func (s *search) cursors(source listing.Source) (all []*cursor, err error) {
	for _, r := range source.Narrow {
		if c, err := s.sort(r); c != nil || err != nil {
			return []*cursor{c}, err
		}
	}
	for _, r := range source.Ordered {
		some, err := s.open(r)
		if err != nil {
			return nil, err
		}
		all = append(all, some...)
	}
	return all, nil
}

// open returns the cursors of a range. The records are their own index by ID, with one for each
// final state.
func (s *search) open(r listing.Range) (all []*cursor, err error) {
	prefixes := map[string]task.State{}
	switch {
	case r.Before != "" && r.From >= r.Before:
	case r.Order != task.ByID || !r.Finished && r.State != task.None:
		prefixes[string(appendIndexPrefix(nil, &r))] = task.None
	case !r.Finished:
		prefixes[unfinishedPrefix] = task.None
		if s.q.States().Has(task.Queued) || s.q.States().Has(task.Scheduled) {
			prefixes[coldPrefix] = task.None
		}
	default:
		for _, state := range finishedStates {
			if s.q.States().Has(state) && (r.State == task.None || r.State == state) {
				prefixes[string(appendFinishedKey(nil, state, ""))] = state
			}
		}
	}
	for prefix, state := range prefixes {
		before := r.Before
		if before == "" {
			before = "\xff\xff" // above all IDs, times and lengths
		}
		bounds := &pebble.IterOptions{LowerBound: []byte(prefix + r.From), UpperBound: []byte(prefix + before)}
		it, err := s.records.Clone(pebble.CloneOptions{IterOptions: bounds})
		if err != nil {
			return nil, err
		}
		s.opened = append(s.opened, it)
		c := &cursor{at: listed{state: state}, it: it, head: len(prefix), order: r.Order}
		if !r.Finished {
			c.of = r.State
		}
		if err := c.move(it.Last()); err != nil {
			return nil, err
		}
		all = append(all, c)
	}
	return all, nil
}

// sort returns a cursor for the tasks of a range, in the order of the query; nil if they are too many.
func (s *search) sort(r listing.Range) (*cursor, error) {
	parts, err := s.open(r)
	if err != nil {
		return nil, err
	}
	sorted, seen := &cursor{}, 0
	for _, c := range parts {
		for c.at.position != "" {
			if seen++; seen > listing.MaxNarrow {
				return nil, nil
			}
			position, err := s.reorder(c)
			if s.q.Before == "" || position < s.q.Before {
				sorted.sorted = append(sorted.sorted, listed{position, c.at.state})
			}
			if err = errors.Join(err, c.next()); err != nil {
				return nil, err
			}
		}
	}
	slices.SortFunc(sorted.sorted, func(a, b listed) int { return strings.Compare(a.position, b.position) })
	return sorted, sorted.next()
}

// reorder returns the position of a cursor's task in the order of the query.
func (s *search) reorder(c *cursor) (string, error) {
	value, err := c.it.ValueAndErr()
	switch {
	case err != nil:
		return "", err
	case c.order == task.ByID:
		r := task.Record{Task: task.Task{ID: c.at.position}}
		_, err := s.dec.Record(value, &r, record.Listed)
		if errors.Is(err, errDamaged) { // the page reports it
			record.Salvage(&r, c.at.state, err)
			err = nil
		}
		return s.q.Order.Position(&r), err
	case s.q.Order == task.ByID:
		return c.at.position[task.PositionTimeSize:], nil
	case s.q.Order == task.ByFinished:
		finished, _ := binary.Uvarint(value[min(1, len(value)):])
		return task.TimePosition(int64(finished), c.at.position[task.PositionTimeSize:]), nil
	}
	return c.at.position, nil
}

// id returns the ID of a cursor's task.
func (s *search) id(c *cursor) string {
	if s.q.Order == task.ByID {
		return c.at.position
	}
	return c.at.position[task.PositionTimeSize:]
}

// record returns the ID and the encoded record of a cursor's task, which is valid until the next
// call. It is nil if the query can't select the task, or if the entry is left over: a balancer whose clock
// was set may finish a task with another time of enqueue.
func (s *search) record(c *cursor) (id string, value []byte, err error) {
	switch id = s.id(c); {
	case c.it != nil && c.order == task.ByID && c.of == task.None:
		value, err = valueAt(c.it)
		return id, value, err
	case c.at.state == task.None:
		s.key = appendKey(s.key[:0], unfinishedPrefix, id)
	case s.q.States().Has(c.at.state) && strings.HasPrefix(id, s.q.Prefix):
		s.key = appendFinishedKey(s.key[:0], c.at.state, id)
	default:
		return id, nil, nil
	}
	there := s.records.SeekPrefixGE(s.key)
	if !there && c.at.state == task.None && s.records.Error() == nil {
		s.key = appendKey(s.key[:0], coldPrefix, id)
		there = s.records.SeekPrefixGE(s.key)
	}
	if !there {
		return id, nil, s.records.Error()
	}
	value, err = valueAt(s.records)
	return id, value, err
}

// first returns the cursor with the greatest position; nil if all are at their end.
func first(cursors []*cursor) (best *cursor) {
	for _, c := range cursors {
		if c.at.position != "" && (best == nil || c.at.position > best.at.position) {
			best = c
		}
	}
	return best
}

// valueAt returns the value at an iterator. It is not nil even if damage has left it empty.
func valueAt(it *pebble.Iterator) ([]byte, error) {
	value, err := it.ValueAndErr()
	if value == nil {
		value = []byte{}
	}
	return value, err
}
