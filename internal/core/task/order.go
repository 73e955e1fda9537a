package task

import (
	"cmp"
	"time"
)

// Scope is where the limits of a function hold. The values are those of the contract.
type Scope int32

const (
	// ScopeBalancer applies the limits to the tasks of each balancer.
	ScopeBalancer Scope = iota
	// ScopeCluster applies them to the tasks of all balancers that share a store.
	ScopeCluster
)

// KeyOrder is the order in which the tasks of one key run. The values are those of the contract.
type KeyOrder int32

const (
	// AnyOrder lets priorities, delays and retries reorder them.
	AnyOrder KeyOrder = iota
	// StrictOrder starts a task only after all earlier ones have their outcomes on disk.
	StrictOrder
)

// Bounds of FunctionLimits.KeyDebounce.
const (
	MinDebounce = time.Millisecond
	MaxDebounce = 24 * time.Hour
	// MaxDebouncePeriods is how many periods constant traffic can postpone the run of a key by default.
	MaxDebouncePeriods = 10
)

// LongestDebounce returns KeyDebounceMax or its default.
func (l *FunctionLimits) LongestDebounce() time.Duration {
	return cmp.Or(l.KeyDebounceMax, MaxDebouncePeriods*l.KeyDebounce)
}

// LineKind says why the tasks of each key of a function form a line, of which only the first may run.
type LineKind uint8

// The kinds. A function has at most one.
const (
	NoLine LineKind = iota
	StrictLine
	DebounceLine
	KeepFirstLine
)

// TakesTurns reports whether each task in the line runs, so that none replaces another.
func (k LineKind) TakesTurns() bool { return k == StrictLine || k == KeepFirstLine }

// LineKind returns the kind of the function's lines.
func (l *FunctionLimits) LineKind() LineKind {
	switch {
	case l.KeyOrder == StrictOrder:
		return StrictLine
	case l.KeyDebounce > 0:
		return DebounceLine
	case l.OnLimit == KeepFirst:
		return KeepFirstLine
	}
	return NoLine
}

// Lined reports whether the function has lines.
func (l *FunctionLimits) Lined() bool { return l.LineKind() != NoLine }

// ClusterWide reports whether one balancer must hold all tasks of the function.
func (l *FunctionLimits) ClusterWide() bool { return l.Scope == ScopeCluster || l.Lined() }

func (l *FunctionLimits) checkOrder() error {
	switch {
	case l.Scope < ScopeBalancer || l.Scope > ScopeCluster:
		return badLimit("scope is %d, which this balancer does not know", l.Scope)
	case l.KeyOrder < AnyOrder || l.KeyOrder > StrictOrder:
		return badLimit("key_order is %d, which this balancer does not know", l.KeyOrder)
	case l.KeyDebounce != 0 && (l.KeyDebounce < MinDebounce || l.KeyDebounce > MaxDebounce):
		return badLimit("key_debounce is %v; give 1ms to 24h, or 0 for none", l.KeyDebounce)
	case l.KeyDebounceMax != 0 && l.KeyDebounce == 0:
		return badLimit("key_debounce_max is %v without a debounce; give key_debounce too, or 0 for key_debounce_max", l.KeyDebounceMax)
	case l.KeyDebounceMax != 0 && (l.KeyDebounceMax < l.KeyDebounce || l.KeyDebounceMax > MaxDebouncePeriods*MaxDebounce):
		return badLimit("key_debounce_max is %v; give %v to 240h, or 0 for ten periods", l.KeyDebounceMax, l.KeyDebounce)
	case l.KeyOrder == StrictOrder && l.KeyDebounce > 0:
		return badLimit("key_order runs every task of a key, and key_debounce only the latest; remove one of them")
	case l.KeyOrder == StrictOrder && l.OnLimit == KeepLatest:
		return badLimit("key_order runs every task of a key, and on_limit keep-latest only the latest; remove one of them")
	case (l.KeyOrder == StrictOrder || l.KeyDebounce > 0) && l.OnLimit == KeepFirst:
		return badLimit("on_limit keep-first drops the later tasks of a key, so key_order and key_debounce would have none; remove one of them")
	case l.KeyDebounce > 0 && l.OnLimit == KeepLatest:
		return badLimit("key_debounce replaces older tasks by itself; remove it, or on_limit keep-latest")
	}
	return nil
}
