package file

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// progressStep is how many changes a Write must process before it reports progress. A healthy Write needs only a
	// few milliseconds of processor time for them. The step is this large to expose a failing disk that takes a second
	// for each read: with a smaller step, the Write would still report progress often enough to look healthy.
	progressStep = 64
	// maxApplying is how long Pebble may take to apply a commit that is already synced to disk. After that time, the
	// write no longer counts as making progress.
	maxApplying = time.Minute
)

// Progress returns when a Write was last known to advance, or zero if none has. With that time, a caller can tell a
// slow processor from a disk that hangs. Progress does not block.
//
// A Write advances after every progressStep changes, and with each commit. After a commit is synced to disk, Pebble
// still has to apply it in memory, and may first flush and compact to make room. That work counts as progress too, with
// two exceptions: while Pebble waits for the disk, and while its latest flush or compaction has failed.
func (s *Store) Progress() time.Time {
	in := s.current.Load()
	applying, last := in.applying.get(), s.progress.get()
	if applying.IsZero() || time.Since(applying) > maxApplying {
		return last
	}
	idle := in.gate.operations.lastIdle()
	tablesFail := hasError(&in.lastFlush) || hasError(&in.lastCompaction)
	if tablesFail || idle.Before(last) {
		return last
	}
	return idle
}

func (s *Store) noteProgress() { s.progress.set(time.Now()) }

// sharedTime is a time that is safe for concurrent use. It has a mutex, since an atomic pointer would allocate at each
// update.
type sharedTime struct {
	mu sync.Mutex
	at time.Time
}

func (t *sharedTime) set(at time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.at = at
}

func (t *sharedTime) get() time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.at
}

func hasError(result *atomic.Pointer[error]) bool {
	err := result.Load()
	return err != nil && *err != nil
}

// operations counts the calls of the file system that have not returned yet.
type operations struct {
	mu      sync.Mutex
	running int
	since   time.Time // when the number of running calls last rose from 0
}

func (o *operations) begin() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.running == 0 {
		o.since = time.Now()
	}
	o.running++
}

func (o *operations) end() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.running--
}

// lastIdle returns the latest time at which no call of the file system was in progress.
func (o *operations) lastIdle() time.Time {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.running == 0 {
		return time.Now()
	}
	return o.since
}
