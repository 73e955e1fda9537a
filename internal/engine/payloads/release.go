package payloads

import (
	"context"
	"sync"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/wire/loop"
)

// Need says whether a task needs an object that is passed to Release.
type Need uint8

// The needs.
const (
	Unneeded Need = iota
	// NeededForNow also stands for an answer that is not known yet.
	NeededForNow
	// NeededByJob leaves the object to Collect, like any other upload.
	NeededByJob
)

const (
	// releaseInterval is the time between two looks at an object that is NeededForNow, or could not be deleted.
	releaseInterval = 5 * time.Second
	// maxReleases limits such objects. Further ones are left to Collect.
	maxReleases = 4096
)

// release is an object that waits for its deletion.
type release struct {
	blob task.Blob
	need func(context.Context) Need
}

// releases holds the objects that Run looks at again.
type releases struct {
	added chan struct{} // wakes Run

	mu      sync.Mutex
	waiting []release
}

func (rs *releases) add(r release) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if len(rs.waiting) < maxReleases {
		rs.waiting = append(rs.waiting, r)
	}
	loop.Wake(rs.added)
}

func (rs *releases) take() (all []release) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	all, rs.waiting = rs.waiting, nil
	return all
}

// Release deletes an object of Put, or the result of a call, as soon as need returns Unneeded, or at once if need is
// nil. It makes the first try itself, even if ctx has ended. Run makes the others. The object was made for a request to
// this process, so no copy of the store of tasks releases it.
func (p *Payloads) Release(ctx context.Context, b task.Blob, need func(context.Context) Need) {
	if need == nil {
		need = func(context.Context) Need { return Unneeded }
	}
	p.tryRelease(context.WithoutCancel(ctx), release{b, need})
}

func (p *Payloads) tryRelease(ctx context.Context, r release) {
	k, _ := parseKey(r.blob.Key)
	need := r.need(ctx)
	if need == Unneeded {
		err := p.store.Delete(ctx, r.blob.Key)
		if err == nil {
			p.count.deleted.Add(1)
			p.usage.refund(k.owner, r.blob.Size)
			return
		}
		p.count.errors.Add(1)
	}
	if need != NeededByJob && time.Since(k.made) < p.opt.Keep {
		p.releases.add(r)
	}
}

// retryReleases repeats the tries of Release until ctx ends. It sets no timer while no object waits.
func (p *Payloads) retryReleases(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-p.releases.added:
		}
		if !loop.Sleep(ctx, releaseInterval) {
			return
		}
		for _, r := range p.releases.take() {
			if ctx.Err() == nil {
				p.tryRelease(ctx, r)
			}
		}
	}
}

// Knows reports whether a task exists; see Options.Known.
func (p *Payloads) Knows(ctx context.Context, id string) (bool, error) {
	known, err := p.opt.Known(ctx, []string{id})
	return known[id], err
}
