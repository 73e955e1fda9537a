package payloads

import (
	"context"
	"time"

	"reparto/internal/core/task"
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

// tagSource is a *Claim or a fixedTag.
type tagSource interface {
	// tags returns the tag for new objects, and the one that the store has retired last, as far as they are known.
	tags() (present, retired string)
	// refresh reads the tags from the store of tasks, where another balancer may have changed them. After a failure,
	// they stay as they were.
	refresh(ctx context.Context)
	// look returns which objects the store owns now.
	look(ctx context.Context) (ownership, error)
	// run keeps the tag until ctx ends.
	run(ctx context.Context)
}

// ownership says which objects a store of tasks may collect.
type ownership struct {
	tag      string
	untagged bool          // also those without a tag
	wait     time.Duration // it may delete none before this time has passed
}

func (o ownership) covers(k key) bool { return k.tag == o.tag || k.tag == "" && o.untagged }

// fixedTag is the tag of a store that has no copies.
type fixedTag string

func (t fixedTag) tags() (present, retired string)         { return string(t), "" }
func (t fixedTag) refresh(context.Context)                 {}
func (t fixedTag) look(context.Context) (ownership, error) { return ownership{tag: string(t)}, nil }
func (t fixedTag) run(context.Context)                     {}

// Tag returns the tag for this store's new objects. A failing store does not hold calls up: their objects then belong to
// no store.
func (p *Payloads) Tag(ctx context.Context) string {
	if p.KnownTag() == unknownTag {
		p.source.refresh(ctx)
	}
	return p.KnownTag()
}

// KnownTag is like Tag, but never asks the store of tasks.
func (p *Payloads) KnownTag() string {
	tag, _ := p.source.tags()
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

// hasIssued reports whether a balancer of this store may have put the tag into a recent key.
func (p *Payloads) hasIssued(ctx context.Context, tag string) bool {
	isKnown := func() bool {
		present, retired := p.source.tags()
		return tag == present || tag == retired
	}
	if !isKnown() {
		p.source.refresh(ctx)
	}
	return isKnown()
}

// MayStore returns a *task.InvalidError if another store would delete an upload that a stored task is to have.
func (p *Payloads) MayStore(ctx context.Context, u task.Upload) error {
	k, _ := parseKey(u.Key)
	if k.tag == "" || k.tag == unknownTag || p.hasIssued(ctx, k.tag) {
		return nil
	}
	const problem = "was uploaded at a balancer with another store, which would delete it; upload it at this one"
	return &task.InvalidError{Field: "payload_ref", Problem: problem}
}
