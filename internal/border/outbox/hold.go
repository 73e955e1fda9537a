package outbox

import (
	"maps"
	"time"

	"reparto/gen/reason"
)

// maxHeldKeys is how many keys may wait separately. Beyond it, whole functions wait.
const maxHeldKeys = 1000

// holds has the functions and the keys whose rows wait, and until when.
type holds struct {
	functions map[string]time.Time
	keys      map[heldKey]time.Time
}

// holdReason is why rows were held.
type holdReason struct {
	text  string
	until time.Time // by then, they were held again if the reason has lasted
}

func newHoldReason(text string, wait time.Duration) holdReason {
	return holdReason{shorten(text), time.Now().Add(wait + sendTimeout)}
}

type heldKey struct{ function, key string }

func newHolds() holds { return holds{map[string]time.Time{}, map[heldKey]time.Time{}} }

// add holds the key of a refused row, or its function if the reason concerns all keys. added is
// false if the row is held already.
func (h holds) add(k heldKey, why reason.Reason, until time.Time) (added, wholeFunction bool) {
	_, function := h.functions[k.function]
	if _, key := h.keys[k]; key || function {
		return false, function
	}
	mayBeOfKey := why == reason.RateLimited || why == reason.WouldMissDeadline || why == reason.TooManyKeys
	if mayBeOfKey && len(h.keys) < maxHeldKeys {
		h.keys[k] = until
		return true, false
	}
	h.functions[k.function] = until
	return true, true
}

func (h holds) expire(now time.Time) {
	maps.DeleteFunc(h.functions, func(_ string, until time.Time) bool { return !until.After(now) })
	maps.DeleteFunc(h.keys, func(_ heldKey, until time.Time) bool { return !until.After(now) })
}

// args returns the held functions, and each held key after its function and a space.
func (h holds) args() (functions, keys []string) {
	functions, keys = []string{}, []string{} // nil would be NULL
	for name := range h.functions {
		functions = append(functions, name)
	}
	for k := range h.keys {
		keys = append(keys, k.function+" "+k.key)
	}
	return functions, keys
}
