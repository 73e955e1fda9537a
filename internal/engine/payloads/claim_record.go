package payloads

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// claimSetting is the name of the claimRecord among the settings of the kind task.BlobTag. A store that 0.12.0 or 0.13.0
// has used has one more setting of that kind, which is not read.
const claimSetting = "mark"

// claimRecord is what a store of tasks keeps about its tag. It is stored as JSON.
type claimRecord struct {
	Tag string `json:"tag"`
	// Place is the Origin.Place at which the store has taken Tag.
	Place string `json:"place"`
	// Untagged is true while the store owns the objects of releases that wrote no tag. Only 0.13.0 has set it.
	Untagged bool `json:"untagged,omitzero"`
	// Retired is the tag that the store gave up last, because a copy had it too.
	Retired string `json:"retired,omitzero"`
	// Mark is the name of the store's present mark, and Previous that of the one before. The blob store may have either
	// or both, since the record is written first.
	Mark     string `json:"mark,omitzero"`
	Previous string `json:"previous,omitzero"`
	// Renewed is when Mark was chosen.
	Renewed time.Time `json:"renewed,omitzero"`

	body []byte // as it is stored; nil before the first write
}

// load returns the stored record. It gives a tag to a store that has none, or that has its tag from another place.
func (c *Claim) load(ctx context.Context) (claimRecord, error) {
	for {
		r, err := c.tryLoad(ctx)
		if err == nil {
			c.known.Store(&r)
		}
		if !errors.Is(err, dispatch.ErrChanged) { // else another balancer was faster
			return r, err
		}
	}
}

func (c *Claim) tryLoad(ctx context.Context) (r claimRecord, err error) {
	settings, err := c.origin.Settings().ReadSettings(ctx, task.SettingRange{Kind: task.BlobTag, Limit: 2})
	if err != nil {
		return r, err
	}
	i := slices.IndexFunc(settings, func(s task.Setting) bool { return s.Name == claimSetting })
	if i < 0 { // the store is new, or too old to show whether it is a copy
		return c.takeNewTag(ctx, r, "")
	}
	r.body = settings[i].Body
	if err := json.Unmarshal(r.body, &r); err != nil {
		return r, fmt.Errorf("read the store's tag: %w", err)
	}
	if r.Place == c.origin.Place {
		return r, nil
	}
	r, err = c.takeNewTag(ctx, r, "")
	if err == nil {
		c.log.Warn("the store of tasks was copied or moved, so its earlier objects in the blob store count as foreign")
	}
	return r, err
}

func (c *Claim) takeNewTag(ctx context.Context, old claimRecord, retired string) (claimRecord, error) {
	tag := rand.Text()[:tagLength]
	c.invented.Store(&tag)
	return c.save(ctx, claimRecord{Tag: tag, Place: c.origin.Place, Retired: retired, body: old.body})
}

// save stores r in place of r.body. It returns dispatch.ErrChanged if the store has another record by now.
func (c *Claim) save(ctx context.Context, r claimRecord) (claimRecord, error) {
	body, err := json.Marshal(r)
	if err != nil {
		return r, err
	}
	err = c.origin.Settings().SwapSetting(ctx, &task.Swap{Kind: task.BlobTag, Name: claimSetting, From: r.body, To: body})
	if err != nil {
		return r, err
	}
	r.body = body
	c.known.Store(&r)
	return r, nil
}
