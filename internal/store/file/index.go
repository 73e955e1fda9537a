package file

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"reparto/internal/core/task"
	"reparto/internal/store/listing"
	"reparto/internal/store/record"
)

// appendIndexPrefix appends the beginning of all keys of an index.
func appendIndexPrefix(b []byte, x *listing.Range) []byte {
	switch {
	case x.Manual && x.Finished:
		return append(b, 'N')
	case x.Manual:
		return append(b, 'M')
	case !x.Finished && x.Function != "":
		return appendName(append(b, 'W', byte(x.State), byte(x.Order)), x.Function)
	case !x.Finished && x.State != task.None:
		return append(b, 'W', byte(x.State), byte(x.Order))
	case !x.Finished && x.Key != "":
		return appendName(append(b, 'L'), x.Key)
	case !x.Finished && x.Owner != "":
		return appendName(append(b, 'O'), x.Owner)
	case !x.Finished:
		return append(b, 'U')
	case x.State != task.None:
		return append(b, 'S', byte(x.State), byte(x.Order))
	case x.Function != "":
		return appendName(append(b, 'F'), x.Function)
	case x.Key != "":
		return appendName(append(b, 'K'), x.Key)
	case x.Order == task.ByEnqueued:
		return append(b, 'E')
	}
	return append(b, 'D')
}

func appendName(b []byte, name string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(name))), name...)
}

// stateHead is the length of a key in W before the function.
const stateHead = 3

// functionIn returns the function in a key of W, and the length of the key before the position.
func functionIn(key []byte) (name []byte, head int, err error) {
	size, n := binary.Uvarint(key[stateHead:])
	if n <= 0 || size > uint64(len(key)-stateHead-n) {
		return nil, 0, fmt.Errorf("an index has the key %x: %w", key, errDamaged)
	}
	head = stateHead + n + int(size)
	return key[stateHead+n : head], head, nil
}

func appendIndexKey(b []byte, x *listing.Range, r *task.Record) []byte {
	if b = appendIndexPrefix(b, x); x.Order != task.ByID {
		b = binary.BigEndian.AppendUint64(b, uint64(x.Order.Time(r)))
	}
	return append(b, r.ID...)
}

// appendUnfinishedIndexes appends the indexes that contain a task until it finishes.
func appendUnfinishedIndexes(all []listing.Range, r *task.Record) []listing.Range {
	if r.Key != "" {
		all = append(all, listing.Range{Order: task.ByEnqueued, Key: r.Key})
	}
	if r.Owner != "" {
		all = append(all, listing.Range{Order: task.ByEnqueued, Owner: r.Owner})
	}
	if r.Manual() {
		all = append(all, listing.Range{Order: task.ByEnqueued, Manual: true})
	}
	return append(all, listing.Range{Order: task.ByEnqueued})
}

// appendStateIndexes appends those that contain it while it is in an unfinished state.
func appendStateIndexes(all []listing.Range, r *task.Record, state task.State) []listing.Range {
	if r.Function == "" {
		return all
	}
	return append(all, listing.Range{State: state, Function: r.Function}, listing.Range{State: state, Function: r.Function, Order: task.ByEnqueued})
}

// maxIndexes is the largest number of indexes that contain one task.
const maxIndexes = 7

// appendIndexes appends the indexes that contain a task.
func appendIndexes(all []listing.Range, r *task.Record) []listing.Range {
	if !r.State.Terminal() {
		return appendStateIndexes(appendUnfinishedIndexes(all, r), r, r.State)
	}
	for _, order := range [...]task.ListOrder{task.ByEnqueued, task.ByFinished} {
		all = append(all, listing.Range{Finished: true, Order: order})
		if r.State != task.Succeeded {
			all = append(all, listing.Range{Finished: true, Order: order, State: r.State})
		}
	}
	if r.Function != "" {
		all = append(all, listing.Range{Finished: true, Order: task.ByEnqueued, Function: r.Function})
	}
	if r.Key != "" {
		all = append(all, listing.Range{Finished: true, Order: task.ByEnqueued, Key: r.Key})
	}
	if r.Manual() {
		all = append(all, listing.Range{Finished: true, Order: task.ByEnqueued, Manual: true})
	}
	return all
}

// indexKeys appends the keys of a task in all indexes.
func indexKeys(keys [][]byte, r *task.Record) [][]byte {
	var room [maxIndexes]listing.Range
	for _, x := range appendIndexes(room[:0], r) {
		keys = append(keys, appendIndexKey(make([]byte, 0, 16+len(x.Function)+len(x.Key)+len(r.ID)), &x, r))
	}
	return keys
}

// indexBuffer is the memory for one entry of an index.
type indexBuffer struct {
	key, value  []byte
	dec         record.Decoder
	skipsGroups bool
}

// add calls set with each entry of a task. set must not keep its arguments.
func (b *indexBuffer) add(r *task.Record, set func(key, value []byte) error) error {
	var room [maxIndexes]listing.Range
	for _, x := range appendIndexes(room[:0], r) {
		if b.skipsGroups && isGroup(&x) {
			continue
		}
		b.key, b.value = appendIndexKey(b.key[:0], &x, r), b.value[:0]
		if x.Finished {
			b.value = append(b.value, byte(r.State))
		}
		if x.Finished && x.Order == task.ByEnqueued {
			b.value = binary.AppendUvarint(b.value, uint64(task.ListTime(r.Finished)))
		}
		if err := set(b.key, b.value); err != nil {
			return err
		}
	}
	return nil
}

// index moves a task from the indexes of the state that it was in to those of its present one. If
// absent is set, it may be in none.
func (w *writer) index(r *task.Record, was task.State, absent bool) error {
	if keys, seen := w.seen[r.ID]; seen {
		keys.index = indexKeys(nil, r)
		w.seen[r.ID] = keys
	}
	unsure := was != task.None && w.s.failed.Load() // the caller may repeat a Write that has succeeded
	var room [2 * maxIndexes]listing.Range
	left := room[:0]
	for _, state := range [...]task.State{task.Scheduled, task.Queued, task.Running} {
		if state != r.State && (state == was || unsure) {
			left = appendStateIndexes(left, r, state)
		}
	}
	if r.State.Terminal() {
		left = appendUnfinishedIndexes(left, r)
	}
	b := &w.s.indexer.buffer
	b.skipsGroups = w.in.groups.absent
	if err := b.each(left, r, w.b.delete); err != nil {
		return err
	}
	switch {
	case absent || r.State.Terminal():
		return b.add(r, w.b.set)
	case was != r.State || unsure:
		return b.each(appendStateIndexes(room[:0], r, r.State), r, func(key []byte) error { return w.b.set(key, nil) })
	}
	return nil
}

// each calls f with the keys of a task in some indexes. f must not keep them.
func (b *indexBuffer) each(indexes []listing.Range, r *task.Record, f func(key []byte) error) error {
	for i := range indexes {
		if b.skipsGroups && isGroup(&indexes[i]) {
			continue
		}
		b.key = appendIndexKey(b.key[:0], &indexes[i], r)
		if err := f(b.key); err != nil {
			return err
		}
	}
	return nil
}

// indexer adds the tasks that an older balancer has stored to the indexes. It works in short
// writes of its own, so other writes go on, and a restart continues where it has stopped.
type indexer struct {
	buffer  indexBuffer // guarded by the store's token
	running atomic.Bool // stays set after damage, which a second run would meet again
	// relinking is closed at the end of the last run that had work for relinkSome; nil if there was none.
	relinking atomic.Pointer[chan struct{}]
}

const (
	// indexStep is the number of tasks that one write adds to the indexes. It takes some milliseconds.
	indexStep = 2000
	// indexedAll is the value of indexedKey when all tasks are in the indexes. It follows all their keys.
	indexedAll = "~"
)

// indexSome adds the next indexStep tasks to the indexes, and reports whether they were the last.
// The prefixes of their records must ascend; progressKey holds the key of the next one.
func (in *instance) indexSome(set func(key, value []byte) error, progressKey string, prefixes ...string) (done bool, err error) {
	var from []byte
	if _, err := in.value([]byte(progressKey), func(v []byte) error { from = append(from, v...); return nil }); err != nil {
		return false, err
	}
	if done = string(from) == indexedAll || string(from) == noGroups; done || in.readOnly {
		return done, nil
	}
	it, err := in.db.NewIter(nil)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	var b indexBuffer
	left := indexStep
	for _, prefix := range prefixes {
		head := len(prefix) // length of a key before the id
		if prefix == finishedPrefix {
			head += 2
		}
		it.SetBounds([]byte(prefix), after(prefix))
		for ok := it.SeekGE(from); ok; ok = it.Next() {
			if left--; left < 0 {
				return false, set([]byte(progressKey), it.Key())
			}
			if err := in.indexStored(&b, string(it.Key()[head:]), it.Value(), set); err != nil {
				return false, err
			}
		}
		if it.Error() != nil {
			return false, it.Error()
		}
	}
	return true, set([]byte(progressKey), []byte(indexedAll))
}

// indexStored adds an encoded record to the indexes, or reports that it is damaged.
func (in *instance) indexStored(b *indexBuffer, id string, value []byte, set func(key, value []byte) error) error {
	r := task.Record{Task: task.Task{ID: id}}
	if _, err := b.dec.Record(value, &r, record.Listed); err != nil {
		in.damaged(fmt.Errorf("index task %s: %w", id, err))
		return nil
	}
	return b.add(&r, set)
}

// completeIndexes says which kinds of index have all tasks; see the fields of instance.
type completeIndexes struct{ indexed, grouped, linked, relinked bool }

func (in *instance) setComplete(c completeIndexes) {
	in.indexed.Store(c.indexed)
	in.grouped.Store(c.grouped)
	in.linked.Store(c.linked)
	in.relinked.Store(c.relinked)
}

func (in *instance) hasAllIndexes() bool {
	return in.indexed.Load() && in.grouped.Load() && in.linked.Load() && in.relinked.Load()
}

// indexNext does a step for each kind of index.
func (in *instance) indexNext(set func(key, value []byte) error) (c completeIndexes, err error) {
	if c.indexed, err = in.indexSome(set, indexedKey, finishedPrefix, unfinishedPrefix); err == nil {
		c.linked, err = in.linkSome(set)
	}
	if err == nil {
		c.relinked, err = in.relinkSome(set)
	}
	if err == nil {
		c.grouped, err = in.indexSome(set, groupedKey, coldPrefix, unfinishedPrefix)
	}
	return c, err
}

// indexAtOpen does the first step of the indexer, which is the only one in a new or small store.
// The changes are on disk after the next flush.
func (in *instance) indexAtOpen() error {
	var b pebble.Batch
	complete, err := in.indexNext(func(key, value []byte) error { return b.Set(key, value, nil) })
	if pebble.IsCorruptionError(err) { // it is reported, and the other tasks can be used
		return nil
	}
	if err == nil && !b.Empty() {
		err = in.db.Apply(&b, pebble.NoSync)
	}
	if err == nil {
		in.setComplete(complete)
	}
	return err
}

// startIndexer starts the indexer if it has work and the disk has room. It does not block. The caller
// holds the token, or has exclusive access to the store.
func (s *Store) startIndexer(in *instance) {
	if in.hasAllIndexes() || in.readOnly || s.Full() != nil || s.indexer.running.Swap(true) {
		return
	}
	ended := make(chan struct{})
	if !in.relinked.Load() {
		s.indexer.relinking.Store(&ended)
	}
	s.collector.done.Go(func() {
		defer close(ended)
		s.o.Log.Info("adding the stored tasks to the indexes; until that is done, listings are slower, and may lack the orders by time", "directory", s.dir)
		if err := s.indexAll(s.room.life, in); err != nil {
			s.o.Log.Error("the stored tasks can't be indexed, and so can't be listed by time", "directory", s.dir, "error", err)
			return
		}
		s.indexer.running.Store(false)
	})
}

// indexAll returns nil also if it was interrupted; a later Write then starts it again.
func (s *Store) indexAll(ctx context.Context, in *instance) (damage error) {
	for !in.hasAllIndexes() {
		var complete completeIndexes
		err := s.maintain(in, func(w *writer) (err error) {
			if complete, err = in.indexNext(w.b.set); isDamage(err) {
				damage, err = err, nil // an error would end the instance
			}
			return err
		})
		if err != nil || damage != nil || ctx.Err() != nil {
			return damage
		}
		if in.setComplete(complete); !in.hasAllIndexes() && s.Full() != nil {
			return nil
		}
	}
	s.o.Log.Info("all stored tasks are in the indexes", "directory", s.dir)
	return nil
}
