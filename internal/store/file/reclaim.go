package file

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"reparto/internal/core/task"
)

const (
	// reclaimPause is the minimum time between two runs of reclaim.
	reclaimPause = 2 * time.Second
	// minColumn is the size from which a table begins a column; see instance.columns.
	minColumn = 256 << 10
)

// reclaimer frees the space of deleted tasks on a nearly full disk. A deletion only
// writes to the log, and Pebble removes the data itself after enough further writes. On
// a disk that accepts no new tasks, those might never come.
type reclaimer struct {
	life context.Context // ends with the store
	stop context.CancelFunc

	mu sync.Mutex // guards what follows
	// clean says that no task was deleted since the last run. It is false at first: an earlier
	// process may have left deletions.
	clean   bool
	running bool
	next    time.Time
}

// deleted records whether a Write has deleted tasks.
func (r *reclaimer) deleted(changes []task.Change) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := 0; r.clean && i < len(changes); i++ {
		r.clean = changes[i].Forget == ""
	}
}

// take reports whether to reclaim now. If so, the caller must call done afterwards.
func (r *reclaimer) take() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.clean || r.running || time.Now().Before(r.next) {
		return false
	}
	r.clean, r.running = true, true
	return true
}

func (r *reclaimer) done(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.running, r.next, r.clean = false, time.Now().Add(reclaimPause), r.clean && err == nil
}

// reclaim starts to free space if the disk is nearly full. It does not block. The
// instance stays open until the goroutine has ended.
func (s *Store) reclaim(in *instance) {
	if s.Full() == nil {
		in.columns.Store(nil)
		return
	}
	if !s.room.take() {
		return
	}
	go func() {
		err := in.use(func() error { return in.compactDeletions(s.room.life) })
		if err != nil {
			in.Infof("making room: %v", err)
		}
		s.room.done(err)
	}()
}

// compactDeletions merges each table that has deletions with the tables below it. A compaction
// frees its input only after it has written its output, so each must be small: one at a time,
// and within a column.
func (in *instance) compactDeletions(ctx context.Context) error {
	if err := in.findColumns(); err != nil {
		return err
	}
	if err := in.flush(ctx.Done()); err != nil {
		return err
	}
	levels, err := in.db.SSTables(pebble.WithProperties())
	if err != nil {
		return err
	}
	for _, t := range slices.Concat(levels...) {
		if t.Properties.NumDeletions > 0 && ctx.Err() == nil && !in.dead() {
			// One that fails for lack of space may succeed after the others.
			err = cmp.Or(err, in.db.Compact(ctx, t.Smallest.UserKey, append(slices.Clip(t.Largest.UserKey), 0), true))
		}
	}
	return cmp.Or(err, in.findColumns())
}

// findColumns sets the columns to the ranges of the present tables.
func (in *instance) findColumns() error {
	levels, err := in.db.SSTables()
	var starts [][]byte
	for _, t := range slices.Concat(levels...) {
		if t.Size >= minColumn {
			starts = append(starts, slices.Clone(t.Smallest.UserKey))
		}
	}
	slices.SortFunc(starts, bytes.Compare)
	in.columns.Store(&starts)
	return err
}

// column is Pebble's SpanPolicyFunc. It ends a new table where the next column, stripe or
// prefix begins. Most keys ascend within their prefix, so such a table overlaps few older ones. One with
// several prefixes would overlap them all, and each compaction would write those again.
func (in *instance) column(start []byte) (_ pebble.SpanPolicy, end []byte, _ error) {
	end = endOfPrefix(start)
	if starts := cmp.Or(in.columns.Load(), in.stripes.starts.Load()); starts != nil {
		i := sort.Search(len(*starts), func(i int) bool { return bytes.Compare((*starts)[i], start) > 0 })
		if i < len(*starts) && (end == nil || bytes.Compare((*starts)[i], end) < 0) {
			end = (*starts)[i]
		}
	}
	return pebble.SpanPolicy{}, end, nil
}

// compactions is Pebble's CompactionConcurrencyRange. A second one runs while tables pile up behind a
// long one, unless the disk is nearly full.
func (in *instance) compactions() (lower, upper int) {
	if in.columns.Load() != nil {
		return 1, 1
	}
	return 1, 2
}
