package file

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"reparto/internal/store/segment"
)

// recoverLog adds the commits that are only in the log to the database. Unless the instance is
// read-only, it then upgrades the format and begins a new epoch. It discards no data before it has
// checked all segments.
func (in *instance) recoverLog() error {
	if err := in.loadSegments(); err != nil {
		return err
	}
	if err := in.replay(); err != nil {
		return err
	}
	if err := in.loadSegments(); err != nil {
		return err
	}
	if !in.readOnly {
		if err := upgradeFormat(in.db); err != nil {
			return err
		}
	}
	if err := in.indexAtOpen(); err != nil || in.readOnly {
		return err
	}
	last := &in.segments.last
	last.Epoch = max(rand.Uint64(), 1)
	for key, n := range map[string]uint64{epochKey: last.Epoch, numberKey: last.Number} {
		if err := in.db.Set([]byte(key), binary.AppendUvarint(nil, n), pebble.NoSync); err != nil {
			return err
		}
	}
	if err := in.flush(nil); err != nil {
		return err
	}
	return in.removeUnusedSegments()
}

// replay applies the commits after the last one that the tables have.
func (in *instance) replay() (err error) {
	last := &in.segments.last
	_, numberErr := in.value([]byte(numberKey), func(v []byte) error {
		last.Number, _ = binary.Uvarint(v)
		in.uncounted = len(v) == 0
		return nil
	})
	_, err = in.value([]byte(epochKey), func(v []byte) error { last.Epoch, _ = binary.Uvarint(v); return nil })
	if err = errors.Join(numberErr, err); err != nil || last.Epoch == 0 {
		return err // without an epoch, the store is new or older than format 5
	}
	r, err := in.readLog()
	if err != nil {
		return err
	}
	if w, unsynced := r.End(in.gate.tally.written()); unsynced && !in.readOnly {
		if err := in.rewrite(w); err != nil {
			return err
		}
	}
	if r.Torn {
		in.log.Info("the store's log ends with an incomplete write, which is left out", "directory", in.dir)
	}
	*last = r.Last
	if in.readOnly {
		return in.overlay(r.Batches)
	}
	for i, data := range r.Batches {
		b := in.db.NewBatch()
		if err := b.SetRepr(data); err != nil {
			return err
		}
		if err := errors.Join(b.Commit(pebble.NoSync), b.Close()); err != nil {
			return err
		}
		r.Batches[i] = nil
	}
	return nil
}

// readLog reads the segments from the end of the newest one that the tables list.
func (in *instance) readLog() (*segment.Replay, error) {
	numbers, err := in.segmentFiles()
	if err != nil {
		return nil, err
	}
	r, newest := &segment.Replay{Last: in.segments.last}, in.segments.newest()
	for _, n := range numbers {
		if n < newest {
			continue
		}
		offset := in.segments.all[n].size
		data, err := in.readFrom(n, offset)
		if err != nil {
			return nil, err
		}
		err = r.Read(n, offset, data)
		if err != nil && n > max(newest, 1) && !slices.Contains(numbers, n-1) {
			return nil, fmt.Errorf("%s is missing: %w", in.segmentPath(n-1), err)
		}
		if err != nil {
			return nil, err
		}
	}
	return r, nil
}

// readFrom returns a segment from an offset to its end.
func (in *instance) readFrom(number uint64, offset int64) ([]byte, error) {
	f, err := in.gate.Open(in.segmentPath(number))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	data := make([]byte, max(info.Size()-offset, 0))
	_, err = io.ReadFull(io.NewSectionReader(f, offset, int64(len(data))), data)
	return data, err
}

// rewrite puts a write on disk. A sync alone would not do: after a failed sync, Linux keeps the
// data in its cache and does not try again.
func (in *instance) rewrite(w segment.Write) error {
	f, err := in.gate.OpenReadWrite(in.segmentPath(w.Segment), vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(w.Data, w.Offset)
	return errors.Join(err, f.SyncData(), f.Close())
}

// overlay makes reads see the batches, although a read-only database can't commit them.
func (in *instance) overlay(batches [][]byte) error {
	all := in.db.NewIndexedBatch()
	for _, data := range batches {
		var b pebble.Batch
		if err := b.SetRepr(data); err != nil {
			return err
		}
		if err := all.Apply(&b, nil); err != nil {
			return err
		}
	}
	in.view = all
	it, err := all.NewIter(nil) // the first iterator fills caches in the batch; later ones only read
	if err != nil {
		return err
	}
	return it.Close()
}

// flush blocks until the tables have all commits, the instance dies, or stop is closed.
func (in *instance) flush(stop <-chan struct{}) error {
	flushed, err := in.db.AsyncFlush()
	if err != nil {
		return err
	}
	select {
	case <-flushed:
	case <-in.died:
	case <-stop:
		return errClosed
	}
	if in.dead() { // the gate may have hidden an error of the flush
		return in.cause
	}
	return nil
}
