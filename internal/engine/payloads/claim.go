package payloads

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"reparto/internal/blob"
	"reparto/internal/engine/dispatch"
	"reparto/internal/wire/loop"
)

const (
	// lookPeriod is the time between two looks at the marks.
	lookPeriod = 20 * time.Second
	// standingTime is how long a new process waits with deletions after it has changed the mark. If its store is a copy,
	// the running original sees that mark meanwhile.
	standingTime = 3 * lookPeriod
	// markLife is how often a running store changes its mark. A copy that is older finds a stranger's mark at once, also
	// while the original is stopped.
	markLife = 10 * time.Minute
)

// Origin describes a store of tasks on a disk.
type Origin struct {
	// Settings returns the store. It is first called when the tag is needed.
	Settings func() dispatch.SettingStore
	// Place differs between the store and the copies that can be told from it: a dump, or files under another path.
	Place string
}

// Claim makes sure that no copy of a store of tasks collects with the same tag. A snapshot can't tell itself from its
// original, so both keep a changing mark in the blob store. The first to find a stranger's mark retires the tag for both.
// Its methods may be called concurrently.
type Claim struct {
	store  blob.Store
	origin Origin
	log    *slog.Logger

	known    atomic.Pointer[claimRecord] // as last read or written
	invented atomic.Pointer[string]      // a tag that this process has made up, so that its store is the original

	mu    sync.Mutex // held during a look, and guards what follows
	phase claimPhase
	since time.Time // when the phase began
}

// claimPhase says how far this process has come with a mark of its own. It only rises.
type claimPhase uint8

const (
	unmarked claimPhase = iota
	chosen              // the store of tasks has the mark; the blob store may be too full for it
	written             // the blob store has had the mark
)

// NewClaim returns the claim of a store of tasks in a blob store. Payloads.Run keeps it.
func NewClaim(store blob.Store, origin Origin, log *slog.Logger) *Claim {
	return &Claim{store: store, origin: origin, log: log}
}

// tags implements tagSource.
func (c *Claim) tags() (present, retired string) {
	r := c.known.Load()
	if r == nil {
		return unknownTag, ""
	}
	return r.Tag, r.Retired
}

// refresh implements tagSource.
func (c *Claim) refresh(ctx context.Context) { _, _ = c.load(ctx) }

// run implements tagSource. Collect reports the errors of looks.
func (c *Claim) run(ctx context.Context) {
	for {
		_, _ = c.look(ctx)
		if !loop.Sleep(ctx, lookPeriod) {
			return
		}
	}
}

// look implements tagSource. It also changes the mark or the tag if that is due.
func (c *Claim) look(ctx context.Context) (ownership, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for {
		own, err := c.lookOnce(ctx)
		if errors.Is(err, dispatch.ErrChanged) {
			continue
		}
		if err != nil && c.waitsFor() > 0 { // an original may be unable to look too
			c.since = time.Now()
		}
		return own, err
	}
}

// lookOnce returns dispatch.ErrChanged if the record has changed since it was read. So the mark that another balancer of
// this store has just written never counts as a stranger's.
func (c *Claim) lookOnce(ctx context.Context) (ownership, error) {
	r, err := c.load(ctx)
	if known := c.known.Load(); err != nil && known != nil { // a full disk may hold both stores
		r, err = *known, nil
	}
	if err != nil {
		return ownership{}, err
	}
	found, err := listMarks(ctx, c.store)
	if err != nil {
		return ownership{}, err
	}
	if found.hasStranger(r) {
		r, err = c.takeNewTag(ctx, r, r.Tag)
		if err != nil {
			return ownership{}, err
		}
		c.log.Warn("a copy of the store of tasks uses the same blob store, or the store has gone back in time, " +
			"so its earlier objects count as foreign")
	}
	if r.Retired != "" && !found.has(r.Retired, retiredMark) {
		_ = c.put(ctx, r.Retired, retiredMark) // the next look tries again
	}
	if r, err = c.renew(ctx, r); err != nil {
		return ownership{}, err
	}
	c.publish(ctx, r, found)

	own := ownership{tag: r.Tag, untagged: r.Untagged && !found.hasOtherTags(r.Tag)}
	if invented := c.invented.Load(); invented == nil || *invented != r.Tag {
		own.wait = c.waitsFor()
	}
	return own, nil
}

// waitsFor returns how much longer this process's mark must stand.
func (c *Claim) waitsFor() time.Duration {
	if c.phase == unmarked {
		return standingTime
	}
	return max(0, standingTime-time.Since(c.since))
}

// renew chooses a new mark if that is due. Of several balancers, one succeeds.
func (c *Claim) renew(ctx context.Context, r claimRecord) (claimRecord, error) {
	isDue := c.phase == unmarked || time.Since(r.Renewed).Abs() >= markLife
	if !isDue {
		return r, nil
	}
	next := r
	next.Mark, next.Previous, next.Renewed = markAfter(r.Mark), r.Mark, time.Now()
	next, err := c.save(ctx, next)
	switch {
	case err == nil:
		c.reach(chosen)
		return next, nil
	case c.phase == unmarked || errors.Is(err, dispatch.ErrChanged):
		return r, err
	}
	return r, nil // the old mark stands while the store of tasks can't be written
}

// publish writes the mark of r, and deletes the earlier ones. A failure stops no collection, since a full blob store
// needs one most. The next look tries again.
func (c *Claim) publish(ctx context.Context, r claimRecord, found marks) {
	if !found.has(r.Tag, r.Mark) && c.put(ctx, r.Tag, r.Mark) != nil {
		return
	}
	c.reach(written)
	if earlier := found.keysBefore(r.Tag, r.Mark); len(earlier) > 0 {
		_ = c.store.Delete(ctx, earlier...)
	}
}

func (c *Claim) put(ctx context.Context, tag, name string) error {
	_, err := c.store.Put(ctx, markKey(tag, name), strings.NewReader(""))
	return err
}

func (c *Claim) reach(phase claimPhase) {
	if c.phase < phase {
		c.phase, c.since = phase, time.Now()
	}
}
