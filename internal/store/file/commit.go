package file

import (
	"encoding/binary"
	"errors"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// write adds all changes to a batch and commits it.
func (w *writer) write() error {
	defer w.gap.close()
	for i := range w.changes {
		if w.mustLook(&w.changes[i]) {
			w.seen, w.forgotten = map[string]keyPair{}, map[string]struct{}{}
			break
		}
	}
	w.b.begin(w.in.db)
	if w.job != nil {
		if err := w.job(w); err != nil {
			return err
		}
	} else if n := bodyBytes(w.changes); n >= minSegmentWrite || w.s.o.alwaysSegments {
		w.segments.begin(n)
	}
	for i := range w.changes {
		err := w.change(&w.changes[i])
		if why, is := errors.AsType[*refusal](err); is {
			w.refuse(i, why)
		} else if err != nil {
			return err
		}
		if w.b.size()+w.segments.size() >= maxBatch && i < len(w.changes)-1 {
			if err := w.commit(pebble.NoSync); err != nil {
				return err
			}
			w.b.begin(w.in.db)
		}
	}
	number, busy := w.s.number, len(w.changes) > 0 || w.job != nil
	if err := w.b.set([]byte(probeKey), binary.AppendUvarint(nil, number)); err != nil {
		return err
	}
	if err := w.commit(pebble.Sync); err != nil {
		return err
	}
	w.segments.end(w.in.segmentSize())
	return w.blocking(func() error {
		w.s.tally.wrote(number)
		if busy && time.Since(w.s.checked) < checkEvery {
			return nil
		}
		return w.s.checkFiles()
	})
}

// commit commits the batch. After an error it does not close the batch, because the
// dead instance may still use it.
func (w *writer) commit(o *pebble.WriteOptions) error {
	w.gap.close()
	for n, u := range w.segments.usage {
		if err := w.b.set(segmentKey(n), u.encode()); err != nil {
			return err
		}
	}
	b, err := w.b.end()
	if err != nil {
		return err
	}
	err = w.blocking(func() error {
		return w.in.commit(func() error {
			if err := w.in.writeSegments(&w.segments); err != nil {
				return err
			}
			if w.in.dead() { // the gate has hidden an error
				return w.in.cause
			}
			return b.Commit(o)
		})
	})
	if err != nil {
		return err
	}
	return b.Close()
}
