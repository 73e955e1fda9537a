package file

import (
	"bytes"
	"slices"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
)

// A backlog is written at both ends, and each function has its own in an index. A table with keys of
// two ends would overlap all between them, and writes would stop while one compaction copies that. So
// the keys are divided into stripes, and no new table has keys of two.

const (
	stripeBytes = 32 << 20
	// maxStripes makes the stripes of a large store wider, since random IDs add a table to each.
	maxStripes = 256
	// stripesReview is after how many changes the stripes are found again.
	stripesReview = 50_000
)

type stripes struct {
	starts atomic.Pointer[[][]byte]
	left   int // changes until the next review; the store's token guards it
}

// reviewStripes finds the stripes again if that is due.
func (w *writer) reviewStripes() error {
	x := &w.in.stripes
	if x.left -= len(w.changes); x.left > 0 {
		return nil
	}
	x.left = stripesReview
	return w.blocking(func() error {
		levels, err := w.in.db.SSTables()
		x.starts.Store(new(stripeStarts(slices.Concat(levels...))))
		return err
	})
}

// stripeStarts returns the first key of each stripe but the first, in ascending order.
func stripeStarts(tables []pebble.SSTableInfo) (starts [][]byte) {
	slices.SortFunc(tables, func(a, b pebble.SSTableInfo) int { return bytes.Compare(a.Smallest.UserKey, b.Smallest.UserKey) })
	var total, size uint64
	for i := range tables {
		total += tables[i].Size
	}
	for i := range tables {
		if size >= max(stripeBytes, total/maxStripes) {
			starts, size = append(starts, slices.Clone(tables[i].Smallest.UserKey)), 0
		}
		size += tables[i].Size
	}
	return starts
}
