package outbox

import (
	"maps"
	"time"

	"reparto/gen/reason"
)

// maxDelayedKeys is how many keys may wait separately. Beyond it, whole functions wait.
const maxDelayedKeys = 1000

// delays has the functions and the keys whose rows wait, and until when.
type delays struct {
	functions map[string]time.Time
	keys      map[delayedKey]time.Time
}

// delayReason is why rows were delayed.
type delayReason struct {
	text  string
	until time.Time // by then, they were delayed again if the reason has lasted
}

func newDelayReason(text string, wait time.Duration) delayReason {
	return delayReason{shorten(text), time.Now().Add(wait + sendTimeout)}
}

type delayedKey struct{ function, key string }

func newDelays() delays { return delays{map[string]time.Time{}, map[delayedKey]time.Time{}} }

// add delays the key of a refused row, or its function if the reason concerns all keys. added is
// false if the row is delayed already.
func (d delays) add(k delayedKey, why reason.Reason, until time.Time) (added, wholeFunction bool) {
	_, function := d.functions[k.function]
	if _, key := d.keys[k]; key || function {
		return false, function
	}
	mayBeOfKey := why == reason.RateLimited || why == reason.WouldMissDeadline || why == reason.TooManyKeys
	if mayBeOfKey && len(d.keys) < maxDelayedKeys {
		d.keys[k] = until
		return true, false
	}
	d.functions[k.function] = until
	return true, true
}

func (d delays) expire(now time.Time) {
	maps.DeleteFunc(d.functions, func(_ string, until time.Time) bool { return !until.After(now) })
	maps.DeleteFunc(d.keys, func(_ delayedKey, until time.Time) bool { return !until.After(now) })
}

// args returns the delayed functions, and each delayed key after its function and a space.
func (d delays) args() (functions, keys []string) {
	functions, keys = []string{}, []string{} // nil would be NULL
	for name := range d.functions {
		functions = append(functions, name)
	}
	for k := range d.keys {
		keys = append(keys, k.function+" "+k.key)
	}
	return functions, keys
}
