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

// appendIndexPrefix appends the beginning of all keys of an index by time.
func appendIndexPrefix(b []byte, x *listing.Range) []byte {
	switch {
	case !x.Finished:
		return append(b, 'U')
	case x.State != task.None:
		return append(b, 'S', byte(x.State), byte(x.Order))
	case x.Function != "":
		return append(binary.AppendUvarint(append(b, 'F'), uint64(len(x.Function))), x.Function...)
	case x.Key != "":
		return append(binary.AppendUvarint(append(b, 'K'), uint64(len(x.Key))), x.Key...)
	case x.Order == task.ByEnqueued:
		return append(b, 'E')
	}
	return append(b, 'D')
}

func appendIndexKey(b []byte, x *listing.Range, r *task.Record) []byte {
	return append(binary.BigEndian.AppendUint64(appendIndexPrefix(b, x), uint64(x.Order.Time(r))), r.ID...)
}

var unfinishedIndex = listing.Range{Order: task.ByEnqueued}

// maxIndexes is the largest number of indexes that contain one task.
const maxIndexes = 6

// appendIndexes appends the indexes by time that contain a task.
func appendIndexes(all []listing.Range, r *task.Record) []listing.Range {
	if !r.State.Terminal() {
		return append(all, unfinishedIndex)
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
	return all
}

// indexKeys appends the keys of a task in all indexes by time.
func indexKeys(keys [][]byte, r *task.Record) [][]byte {
	var room [maxIndexes]listing.Range
	for _, x := range appendIndexes(room[:0], r) {
		keys = append(keys, appendIndexKey(make([]byte, 0, 16+len(x.Function)+len(x.Key)+len(r.ID)), &x, r))
	}
	return keys
}

// indexBuffer is the memory for one entry of an index.
type indexBuffer struct{ key, value []byte }

// add calls set with each entry of a task. set must not keep its arguments.
func (b *indexBuffer) add(r *task.Record, set func(key, value []byte) error) error {
	var room [maxIndexes]listing.Range
	for _, x := range appendIndexes(room[:0], r) {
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

// index adds a task to the indexes of its state, and removes a finished one from that of the
// unfinished tasks. Unless absent is set, an unfinished task has its entry already.
func (w *writer) index(r *task.Record, absent bool) error {
	if keys, seen := w.seen[r.ID]; seen {
		keys.index = indexKeys(nil, r)
		w.seen[r.ID] = keys
	}
	b := &w.s.indexer.buffer
	if r.State.Terminal() {
		b.key = appendIndexKey(b.key[:0], &unfinishedIndex, r)
		if err := w.b.delete(b.key); err != nil {
			return err
		}
	} else if !absent {
		return nil
	}
	return b.add(r, w.b.set)
}

// indexer adds the tasks that an older balancer has stored to the indexes. It works in short
// writes of its own, so other writes go on, and a restart continues where it has stopped.
type indexer struct {
	buffer  indexBuffer // guarded by the store's token
	running atomic.Bool // stays set after damage, which a second run would meet again
}

const (
	// indexStep is the number of tasks that one write adds to the indexes. It takes some milliseconds.
	indexStep = 2000
	// indexedAll is the value of indexedKey when all tasks are in the indexes. It follows all their keys.
	indexedAll = "~"
)

// indexSome adds the next indexStep tasks to the indexes, and reports whether they were the last.
func (in *instance) indexSome(set func(key, value []byte) error) (done bool, err error) {
	var from []byte
	if _, err := in.value([]byte(indexedKey), func(v []byte) error { from = append(from, v...); return nil }); err != nil {
		return false, err
	}
	if string(from) == indexedAll || in.readOnly {
		return string(from) == indexedAll, nil
	}
	it, err := in.db.NewIter(nil)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	var d record.Decoder
	var b indexBuffer
	left := indexStep
	for _, part := range [...]struct {
		prefix string
		head   int // length of a key before the id
	}{{finishedPrefix, len(finishedPrefix) + 2}, {unfinishedPrefix, len(unfinishedPrefix)}} {
		it.SetBounds([]byte(part.prefix), after(part.prefix))
		for ok := it.SeekGE(from); ok; ok = it.Next() {
			if left--; left < 0 {
				return false, set([]byte(indexedKey), it.Key())
			}
			r := task.Record{Task: task.Task{ID: string(it.Key()[part.head:])}}
			if _, err := d.Record(it.Value(), &r, record.Listed); err != nil {
				in.damaged(fmt.Errorf("index task %s: %w", r.ID, err))
			} else if err := b.add(&r, set); err != nil {
				return false, err
			}
		}
		if it.Error() != nil {
			return false, it.Error()
		}
	}
	return true, set([]byte(indexedKey), []byte(indexedAll))
}

// indexNext does a step for each kind of index, and reports which are complete.
func (in *instance) indexNext(set func(key, value []byte) error) (indexed, linked bool, err error) {
	if indexed, err = in.indexSome(set); err == nil {
		linked, err = in.linkSome(set)
	}
	return indexed, linked, err
}

// indexAtOpen does the first step of the indexer, which is the only one in a new or small store.
// The changes are on disk after the next flush.
func (in *instance) indexAtOpen() error {
	var b pebble.Batch
	done, linked, err := in.indexNext(func(key, value []byte) error { return b.Set(key, value, nil) })
	if pebble.IsCorruptionError(err) { // it is reported, and the other tasks can be used
		return nil
	}
	if err == nil && !b.Empty() {
		err = in.db.Apply(&b, pebble.NoSync)
	}
	in.indexed.Store(done && err == nil)
	in.linked.Store(linked && err == nil)
	return err
}

// startIndexer starts the indexer if it has work and the disk has room. It does not block. The caller
// holds the token, or has exclusive access to the store.
func (s *Store) startIndexer(in *instance) {
	if in.indexed.Load() && in.linked.Load() || in.readOnly || s.Full() != nil || s.indexer.running.Swap(true) {
		return
	}
	s.collector.done.Go(func() {
		s.o.Log.Info("adding the stored tasks to the indexes; until that is done, they can't be listed by time", "directory", s.dir)
		if err := s.indexAll(s.room.life, in); err != nil {
			s.o.Log.Error("the stored tasks can't be indexed, and so can't be listed by time", "directory", s.dir, "error", err)
			return
		}
		s.indexer.running.Store(false)
	})
}

// indexAll returns nil also if it was interrupted; a later Write then starts it again.
func (s *Store) indexAll(ctx context.Context, in *instance) (damage error) {
	for done := false; !done; {
		var indexed, linked bool
		err := s.maintain(in, func(w *writer) (err error) {
			if indexed, linked, err = in.indexNext(w.b.set); pebble.IsCorruptionError(err) && !errors.Is(err, errGate) {
				damage, err = err, nil // an error would end the instance
			}
			return err
		})
		if done = indexed && linked; err != nil || damage != nil || ctx.Err() != nil || !done && s.Full() != nil {
			return damage
		}
	}
	in.indexed.Store(true)
	in.linked.Store(true)
	s.o.Log.Info("all stored tasks are in the indexes", "directory", s.dir)
	return nil
}
