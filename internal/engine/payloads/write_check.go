package payloads

import (
	"context"
	"sync"
	"time"

	"reparto/internal/blob"
	"reparto/internal/wire/loop"
)

// A failed upload does not show whose fault it was, and the balancer never sees the answers that clients get from S3.
// So a failed or overdue upload is only a suspicion. The balancer then probes the blob store, and only the result of
// that probe is reported.

const (
	// uploadGrace is how long after its preparation an upload that nothing has used yet becomes a suspicion.
	uploadGrace = 3 * time.Second
	// probePause is the time after a probe, before the next one may begin.
	probePause = 5 * time.Second
	// overduePause is the time after a successful probe in which overdue uploads are no suspicion. Large uploads are
	// always overdue, and each probe of S3 writes a sample.
	overduePause = 15 * time.Second
	// sizeLife is how long after a suspicion the probes have its size. Later they have at most Options.Min, so that one
	// upload that was too large for a small disk does not count for ever.
	sizeLife = 5 * time.Minute
	// maxAwaited limits the uploads that are watched at a time. One is enough for a suspicion.
	maxAwaited = 64
)

// Refusal says that the blob store refuses uploads.
type Refusal struct {
	// Size is that of the probe, in bytes. A smaller upload may succeed.
	Size int64
	Err  error
}

// writeCheck finds out whether the blob store refuses uploads. It makes no request while uploads succeed in time.
type writeCheck struct {
	store     blob.Store
	leastSize int64
	// seesRefusals says that the store is a blob.Receiver, so that no upload is awaited.
	seesRefusals bool
	changed      chan struct{} // wakes run

	mu        sync.Mutex
	awaited   map[string]awaitedUpload // by key
	suspicion suspicion                // the latest one; zero after a probe that began later has succeeded
	refusal   *Refusal                 // of the last probe
}

type awaitedUpload struct {
	size int64
	due  time.Time
}

type suspicion struct {
	size int64
	at   time.Time
}

func newWriteCheck(store blob.Store, leastSize int64) *writeCheck {
	c := &writeCheck{store: store, leastSize: leastSize, changed: make(chan struct{}, 1), awaited: map[string]awaitedUpload{}}
	if receiver, ok := store.(blob.Receiver); ok {
		c.seesRefusals = true
		receiver.OnRefusal(c.suspect)
	}
	return c
}

// Refusal returns why the blob store refuses uploads, or nil. It does not block.
func (p *Payloads) Refusal() *Refusal {
	p.writes.mu.Lock()
	defer p.writes.mu.Unlock()
	return p.writes.refusal
}

// suspect reports a failed write of so many bytes.
func (c *writeCheck) suspect(size int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.suspicion = suspicion{size, time.Now()}
	loop.Wake(c.changed)
}

// await reports that a sender has got the requests of an upload.
func (c *writeCheck) await(o blob.Object) {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, isAwaited := c.awaited[o.Key]
	if c.seesRefusals || isAwaited || len(c.awaited) == maxAwaited {
		return
	}
	c.awaited[o.Key] = awaitedUpload{o.Size, time.Now().Add(uploadGrace)}
	loop.Wake(c.changed)
}

// arrived reports that an upload has succeeded.
func (c *writeCheck) arrived(key string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.awaited, key)
}

// run makes the probes until ctx ends. It sets no timer while it has no suspicion and awaits no upload.
func (c *writeCheck) run(ctx context.Context) {
	var trustedUntil time.Time
	for {
		suspected, awaits := c.review(trustedUntil)
		switch {
		case !suspected.at.IsZero():
			if c.probe(ctx, suspected) {
				trustedUntil = time.Now().Add(overduePause)
			}
			loop.Sleep(ctx, probePause)
		case awaits:
			loop.Sleep(ctx, time.Second)
		default:
			select {
			case <-ctx.Done():
			case <-c.changed:
			}
		}
		if ctx.Err() != nil {
			return
		}
	}
}

// review makes the overdue uploads a suspicion, but not before trustedUntil. awaits says that other uploads are left.
func (c *writeCheck) review(trustedUntil time.Time) (_ suspicion, awaits bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now, largest := time.Now(), int64(0)
	for key, u := range c.awaited {
		if now.Before(u.due) || now.Before(trustedUntil) {
			continue
		}
		largest = max(largest, u.size)
		c.suspicion = suspicion{largest, now}
		delete(c.awaited, key)
	}
	return c.suspicion, len(c.awaited) > 0
}

// probe records and reports whether the store would take the upload of a suspicion.
func (c *writeCheck) probe(ctx context.Context, s suspicion) (works bool) {
	size := s.size
	if time.Since(s.at) >= sizeLife {
		size = min(size, c.leastSize)
	}
	err := c.store.Probe(ctx, size)
	if ctx.Err() != nil {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil {
		c.refusal = &Refusal{size, err}
		return false
	}
	c.refusal = nil
	if c.suspicion == s {
		c.suspicion = suspicion{}
	}
	return true
}
