package file

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// progressStep is the number of changes that count as progress. They need a few milliseconds of a processor. With
	// fewer, a failing disk that takes a second for each read would seem to work.
	progressStep = 64
	// maxApplying is how long the database may work on a synced commit before it counts as stuck.
	maxApplying = time.Minute
)

// Progress returns when writing was last known to advance; zero if never. With it, a caller can tell a slow processor
// from a disk that hangs. It does not block.
//
// A Write advances with each progressStep and each commit. It also advances while the database applies a synced commit,
// or builds tables to make room for that, unless the database fails or waits for the disk.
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

// sharedTime is a time that any goroutine may use. Unlike an atomic pointer, it costs a write no allocation.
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
	since   time.Time // when running was last 0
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

// lastIdle returns the latest time at which the disk had answered every call.
func (o *operations) lastIdle() time.Time {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.running == 0 {
		return time.Now()
	}
	return o.since
}
