package dispatch

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/wire/portion"
)

// leastWriteCost is the size below which timeouts don't divide a write: that of 64 small changes.
const leastWriteCost = 64 << 10

// storeWriter writes changes in parts that the store can write within the time limit. Otherwise a store that is slower
// than its tasks come in, or that was away for long, would fail each time that a large group is tried again. Only the
// committer's goroutine uses it.
type storeWriter struct {
	store Store
	limit writeLimit
	size  *portion.Size // the writeCost of one part
	// largestSet is the cost up to which related changes stay together; see writeParts. It is task.WriteCost, except
	// after such a set has proved too large, until size has grown back to it.
	largestSet int
	// patience is the time limit of a part that is too large and can't be divided, since it has the changes of one
	// task. It begins at that of limit, and doubles whenever such a part times out, until all parts of a write succeed.
	patience time.Duration
}

func newStoreWriter(o *Options) storeWriter {
	return storeWriter{
		store:      completingStore{erasingStore{o.Store, o.HasOlderPeer}, o.MaxReads, o.Log},
		limit:      writeLimit{o.StoreLimit, o.StoreProgress},
		size:       portion.NewSize(leastWriteCost, cmp.Or(o.MaxWriteCost, task.WriteCost), o.StoreLimit),
		largestSet: task.WriteCost,
		patience:   o.StoreLimit,
	}
}

// write is like Store.Write, with a time limit for each part.
func (w *storeWriter) write(ctx context.Context, changes []task.Change) (verdicts []task.Verdict, _ error) {
	if cost := writeCost(changes); cost <= w.size.Get() {
		return w.writePart(ctx, changes, cost)
	}
	if w.size.Get() > w.largestSet {
		w.largestSet = task.WriteCost
	}
	var part []task.Change
	for parts := newWriteParts(changes, w.largestSet); !parts.done(); {
		size := w.size.Get()
		indexes, cost := parts.next(size)
		part = part[:0]
		for _, i := range indexes {
			part = append(part, changes[i])
		}
		some, err := w.writePart(ctx, part, cost)
		if err != nil {
			isLateSet := portion.TimedOut(err) && cost > size
			if isLateSet && w.works(ctx) { // an outage is no reason to treat it differently
				w.makeRoomFor(part, cost)
			}
			return nil, err
		}
		if some != nil && verdicts == nil {
			verdicts = make([]task.Verdict, len(changes))
		}
		for n, v := range some {
			verdicts[indexes[n]] = v
		}
	}
	w.patience = w.limit.span
	return verdicts, nil
}

// makeRoomFor prepares the next attempt at a set of related changes that the store could not write in time.
func (w *storeWriter) makeRoomFor(set []task.Change, cost int) {
	if isOfOneTask(set) {
		w.patience *= 2
	} else {
		w.largestSet = min(w.largestSet, cost/2)
	}
}

func isOfOneTask(changes []task.Change) bool {
	return !slices.ContainsFunc(changes, func(c task.Change) bool { return c.Key() != changes[0].Key() })
}

// writePart writes changes to the store, within the time limit. cost is their writeCost.
func (w *storeWriter) writePart(ctx context.Context, changes []task.Change, cost int) ([]task.Verdict, error) {
	limit := w.limit
	if cost > w.size.Get() && isOfOneTask(changes) {
		limit.span = w.patience
	}
	ctx, timer := limit.start(ctx)
	defer timer.stop()
	began := time.Now()
	verdicts, err := w.store.Write(ctx, changes)
	err = limit.explain(ctx, err)
	w.size.Note(cost, time.Since(began), err)
	if err == nil && verdicts != nil && len(verdicts) != len(changes) {
		err = fmt.Errorf("the store has %d verdicts on %d changes", len(verdicts), len(changes))
	}
	return verdicts, err
}

// works reports whether an empty write succeeds.
func (w *storeWriter) works(ctx context.Context) bool { return w.checkIdle(ctx, nil) == nil }

// checkIdle tests a store that has nothing to write, within the time limit. inspect is Options.InspectStore.
func (w *storeWriter) checkIdle(ctx context.Context, inspect func(context.Context) error) error {
	if inspect == nil {
		_, err := w.writePart(ctx, nil, 0)
		return err
	}
	ctx, timer := w.limit.start(ctx)
	defer timer.stop()
	return w.limit.explain(ctx, inspect(ctx))
}
