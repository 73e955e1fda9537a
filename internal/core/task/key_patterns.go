package task

import (
	"strconv"
	"strings"
)

// MaxPatterns is how many entries each list of patterns in FunctionLimits may have.
const MaxPatterns = 100

// KeyWeight gives keys Weight turns for each turn of a key without a weight.
type KeyWeight struct {
	// Pattern is a key, or the beginning of keys followed by *.
	Pattern string `json:"pattern"`
	Weight  int    `json:"weight"`
}

// KeyMaxRunning replaces FunctionLimits.KeyMaxRunning for each key that matches; 0: no limit.
type KeyMaxRunning struct {
	Pattern    string `json:"pattern"`
	MaxRunning int    `json:"max_running"`
}

// KeyRate replaces FunctionLimits.KeyRate for each key that matches; zero: no limit.
type KeyRate struct {
	Pattern string `json:"pattern"`
	Rate    Rate   `json:"rate"`
}

// patterned is an entry of a list of patterns.
type patterned interface {
	pattern() string
	// check checks all but the pattern.
	check() error
}

func (w KeyWeight) pattern() string     { return w.Pattern }
func (m KeyMaxRunning) pattern() string { return m.Pattern }
func (r KeyRate) pattern() string       { return r.Pattern }

func (w KeyWeight) check() error {
	if w.Weight < 1 || w.Weight > MaxWeight {
		return badLimit("the weight of %q is %d; give 1 to %d", w.Pattern, w.Weight, MaxWeight)
	}
	return nil
}

func (m KeyMaxRunning) check() error {
	if m.MaxRunning < 0 || m.MaxRunning > MaxLimit {
		return badLimit("key_max_running for %q is %d; give 1 to %d, or 0 for no limit", m.Pattern, m.MaxRunning, MaxLimit)
	}
	return nil
}

func (r KeyRate) check() error { return r.Rate.check("key_rate for " + strconv.Quote(r.Pattern)) }

// match returns the key's own entry, else that of the longest pattern that matches, else usual.
func match[T patterned](all []T, key string, usual T) T {
	best, longest := usual, -1
	for _, entry := range all {
		prefix, isPrefix := strings.CutSuffix(entry.pattern(), "*")
		if !isPrefix && prefix == key {
			return entry
		}
		if isPrefix && len(prefix) > longest && strings.HasPrefix(key, prefix) {
			best, longest = entry, len(prefix)
		}
	}
	return best
}

// Weight returns the weight of a key.
func (l *FunctionLimits) Weight(key string) int {
	return match(l.Weights, key, KeyWeight{Weight: 1}).Weight
}

// OfKey returns the limits of a key.
func (l *FunctionLimits) OfKey(key string) (maxRunning int, rate Rate) {
	return match(l.KeyMaxRunningFor, key, KeyMaxRunning{MaxRunning: l.KeyMaxRunning}).MaxRunning, match(l.KeyRateFor, key, KeyRate{Rate: l.KeyRate}).Rate
}

// LimitsByPattern reports whether OfKey may differ between keys.
func (l *FunctionLimits) LimitsByPattern() bool { return len(l.KeyMaxRunningFor)+len(l.KeyRateFor) > 0 }

func checkPatterns[T patterned](name string, all []T) error {
	if len(all) > MaxPatterns {
		return badLimit("%s has %d entries; at most %d are allowed", name, len(all), MaxPatterns)
	}
	seen := map[string]bool{}
	for _, entry := range all {
		pattern := entry.pattern()
		switch prefix := strings.TrimSuffix(pattern, "*"); {
		case pattern == "" || CheckKey(prefix) != nil || strings.Contains(prefix, "*"):
			return badLimit("%s has the pattern %.64q; give a key, or the beginning of keys followed by *", name, pattern)
		case seen[pattern]:
			return badLimit("%s has the pattern %q twice", name, pattern)
		}
		if err := entry.check(); err != nil {
			return err
		}
		seen[pattern] = true
	}
	return nil
}
