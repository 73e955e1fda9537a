package ring

import "reparto/internal/core/task"

// A task that some member may not accept is big: one above Limit, a relayed call, and one that needs inputs.
// It waits in separate queues. So a function whose workers have no limits, and a task that every worker accepts,
// cost only a comparison.

// Capacity says which tasks a session accepts. 0 accepts all.
type Capacity int64

// The other bits are the limit of bytes.
const (
	noInputs Capacity = 1 << (62 - iota)
	noSaves
	noPages
	noRepeats
	noRelays

	noFeatures = noInputs | noSaves | noPages | noRepeats | noRelays
)

// Features are what a session knows; see the methods of Capacity.
type Features struct{ Inputs, Saves, Pages, Repeats, Relays bool }

// NewCapacity returns that of a session with a limit on payloads, which may be 0, and these features.
func NewCapacity(bytes int, has Features) Capacity {
	c := Capacity(bytes)
	if !has.Inputs {
		c |= noInputs
	}
	if !has.Saves {
		c |= noSaves
	}
	if !has.Pages {
		c |= noPages
	}
	if !has.Repeats {
		c |= noRepeats
	}
	if !has.Relays {
		c |= noRelays
	}
	return c
}

// Bytes returns the limit on payloads; 0: none.
func (c Capacity) Bytes() int { return int(c &^ noFeatures) }

// Inputs reports whether the session takes the outcomes of dependencies.
func (c Capacity) Inputs() bool { return c&noInputs == 0 }

// Saves reports whether the session can continue a task that has saved steps.
func (c Capacity) Saves() bool { return c&noSaves == 0 }

// Pages reports whether the session can continue a task that is task.Task.Paged.
func (c Capacity) Pages() bool { return c&noPages == 0 }

// Repeats reports whether the session can apply a task.Repeat.
func (c Capacity) Repeats() bool { return c&noRepeats == 0 }

// Relays reports whether the session takes relayed calls.
func (c Capacity) Relays() bool { return c&noRelays == 0 }

// Knows reports whether the session has the features that a task needs.
func (c Capacity) Knows(t *task.Task) bool { return c&excludedBy(t) == 0 }

// excludedBy returns the bits of a Capacity that keep a session from getting a task.
func excludedBy(t *task.Task) Capacity {
	needed := Features{
		Inputs: t.NeedsInputs(), Saves: t.HasSaves, Pages: t.Paged, Repeats: t.Repeats(), Relays: t.Relayed,
	}
	return noFeatures &^ NewCapacity(0, needed)
}

// Accepts reports whether the session may get a task of this size.
func (c Capacity) Accepts(t *task.Task, size int32) bool {
	return Accepts(c.Bytes(), size) && c.Knows(t)
}

// Accepts reports whether a payload is within a limit; 0 is no limit.
func Accepts(limit int, size int32) bool { return limit == 0 || int(size) <= limit }

// Limit returns the size above which a task is big; 0: none.
func (r *Ring[S]) Limit() int { return r.limit }

// Selective reports whether the function may have big tasks.
func (r *Ring[S]) Selective() bool { return r.limit > 0 || r.inputs || r.relayed }

// HasRelayed reports whether the function has had a relayed call.
func (r *Ring[S]) HasRelayed() bool { return r.relayed }

// IsBig reports whether some member may not accept a task of that size.
func (r *Ring[S]) IsBig(t *task.Task, size int32) bool {
	return !Accepts(r.limit, size) || t.NeedsInputs() || t.Relayed
}

// Classify is IsBig for a task that the ring must find a member for.
func (r *Ring[S]) Classify(t *task.Task, size int32) (big bool) {
	big = r.IsBig(t, size)
	if big && !r.inputs && t.NeedsInputs() {
		r.inputs = true
		r.findAboveLimit()
	}
	if t.Relayed && !r.relayed {
		r.relayed = true
		r.findAboveLimit()
	}
	return big
}

// TakesBig reports whether a member with this capacity may accept some big task.
func (r *Ring[S]) TakesBig(c Capacity) bool {
	takesMoreBytes := r.limit > 0 && (c.Bytes() == 0 || c.Bytes() > r.limit)
	return takesMoreBytes || r.inputs && c.Inputs() || r.relayed && c.Relays()
}

// MaxPayload returns the largest payload that any member accepts, or false if there is no limit or no member.
func (r *Ring[S]) MaxPayload() (bytes int, bounded bool) {
	if r.counts.unlimited > 0 {
		return 0, false
	}
	for limit := range r.byLimit {
		bytes = max(bytes, limit)
	}
	return bytes, bytes > 0
}

// addLimit is for a member that joins.
func (r *Ring[S]) addLimit(limit int) {
	if limit == 0 {
		return
	}
	if r.byLimit == nil {
		r.byLimit = map[int]int{}
	}
	r.byLimit[limit]++
	if r.limit == 0 || limit < r.limit {
		r.limit = limit
		r.findAboveLimit()
	}
}

// removeLimit is for a member that leaves.
func (r *Ring[S]) removeLimit(limit int) {
	if limit == 0 {
		return
	}
	r.byLimit[limit]--
	if r.byLimit[limit] == 0 {
		delete(r.byLimit, limit)
	}
}

// findAboveLimit fills aboveLimit, after more tasks have become big.
func (r *Ring[S]) findAboveLimit() {
	r.aboveLimit.grow(len(r.places))
	for pos := range r.places {
		r.aboveLimit.put(pos, r.free.has(pos) && r.TakesBig(r.places[pos].Capacity))
	}
}
