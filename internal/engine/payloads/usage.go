package payloads

import (
	"sync"
	"time"

	"reparto/internal/core/task"
)

// usage estimates how many bytes each owner has in the blob store. Collect lists all
// objects, including those of other balancers and of earlier runs. Uploads that may be too
// new for the last listing are counted when they are prepared.
type usage struct {
	mu     sync.Mutex
	listed map[string]int64
	// since counts the uploads that were prepared since the time from, before those between
	// the previous listing and it.
	since, before map[string]int64
	from          time.Time
	// recent and earlier have uploads that since and before count.
	recent, earlier map[task.Upload]bool
}

// maxRemembered limits usage.recent. Further uploads count twice if they are continued.
const maxRemembered = 4096

// remember records that add has counted an upload.
func (u *usage) remember(up task.Upload) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.recent == nil {
		u.recent = map[task.Upload]bool{}
	}
	if len(u.recent) < maxRemembered {
		u.recent[up] = true
	}
}

// counts reports whether an upload is known to be counted.
func (u *usage) counts(up task.Upload) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.recent[up] || u.earlier[up]
}

// add counts an upload unless the owner would then exceed the limit; 0 is no limit.
func (u *usage) add(owner string, size, limit int64) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if limit > 0 && u.listed[owner]+u.before[owner]+u.since[owner]+size > limit {
		return false
	}
	if u.since == nil {
		u.since, u.from = map[string]int64{}, time.Now()
	}
	u.since[owner] += size
	return true
}

// remove undoes add for an upload that did not begin.
func (u *usage) remove(owner string, size int64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.since[owner] -= size // the sum is right even if a search has begun since add
}

// refund undoes add for bytes that have been deleted, as far as they still count as new.
func (u *usage) refund(owner string, size int64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, counts := range []map[string]int64{u.since, u.before} {
		if part := min(size, counts[owner]); part > 0 {
			counts[owner] -= part
			size -= part
		}
	}
}

// begin returns the time before which a listing counts: newer objects are counted already.
func (u *usage) begin() time.Time {
	u.mu.Lock()
	defer u.mu.Unlock()
	counted := u.from
	u.before, u.since, u.from = u.since, map[string]int64{}, time.Now()
	u.earlier, u.recent = u.recent, nil
	if counted.IsZero() {
		counted = u.from
	}
	return counted
}

// listing replaces what the last listing counted.
func (u *usage) listing(bytes map[string]int64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.listed = bytes
}
