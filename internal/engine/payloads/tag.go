package payloads

import (
	"context"
	"crypto/sha256"
	"encoding/base32"
	"sync/atomic"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// Several stores of tasks may use one blob store, by design or by mistake. Each knows only its own tasks, so each key has
// the tag of a store, and Collect leaves the objects of other stores alone.

const (
	tagLength = 8
	// memoryTag is that of all stores in memory, so that a restarted balancer collects what it has left.
	memoryTag = "MEMORY22"
	// unknownTag is for an object whose store can't be asked for its tag. It is foreign to all stores.
	unknownTag = "UNKNOWN2"
)

// StoredTag returns Options.Tag for a store on a disk. place says where the store is, so that a copy of its files in
// another place gets another tag. settings is first called when the tag is needed.
func StoredTag(settings func() dispatch.SettingStore, place string) func(context.Context) (string, error) {
	var known atomic.Pointer[string]
	return func(ctx context.Context) (string, error) {
		if tag := known.Load(); tag != nil {
			return *tag, nil
		}
		random, err := dispatch.RandomSetting(ctx, settings(), task.BlobTag)
		if err != nil {
			return "", err
		}
		digest := sha256.Sum256(append([]byte(place), random...))
		tag := base32.StdEncoding.EncodeToString(digest[:])[:tagLength]
		known.Store(&tag)
		return tag, nil
	}
}

// Tag returns the tag for this store's new objects. A failing store does not hold calls up: their objects then belong to
// no store.
func (p *Payloads) Tag(ctx context.Context) string {
	tag, err := p.opt.Tag(ctx)
	if err != nil {
		return unknownTag
	}
	return tag
}

// tagFor returns the tag of the store that has the upload's task.
func (p *Payloads) tagFor(ctx context.Context, r *Request) string {
	if r.Result {
		tag, isLinked := p.opt.LinkedTag(r.TaskID)
		if isLinked && len(tag) == tagLength {
			return tag
		}
		if isLinked {
			return unknownTag
		}
	}
	return p.Tag(ctx)
}

// belongsTo reports whether an object is one of the store with this tag.
func (p *Payloads) belongsTo(k key, tag string) bool {
	return k.tag == tag || k.tag == "" && p.opt.OwnsUntagged
}

// MayStore returns a *task.InvalidError if another store would delete an upload that a stored task is to have.
func (p *Payloads) MayStore(ctx context.Context, u task.Upload) error {
	k, _ := parseKey(u.Key)
	if k.tag == "" || k.tag == unknownTag || k.tag == p.Tag(ctx) {
		return nil
	}
	const problem = "was uploaded at a balancer with another store, which would delete it; upload it at this one"
	return &task.InvalidError{Field: "payload_ref", Problem: problem}
}
