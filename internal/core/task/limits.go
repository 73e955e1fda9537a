package task

import (
	"cmp"
	"fmt"
	"reflect"
	"strconv"
	"time"

	"reparto/internal/text/timespan"
)

// FunctionLimits limit the attempts of one function, in total and for each key of each
// owner. The zero value of a field is no limit. The JSON form is stored: only add to it.
type FunctionLimits struct {
	// MaxRunning is how many attempts may run at a time, and Rate how often one may begin.
	MaxRunning int  `json:"max_running,omitzero"`
	Rate       Rate `json:"rate,omitzero"`
	// KeyMaxRunning and KeyRate are the same for each key.
	KeyMaxRunning int  `json:"key_max_running,omitzero"`
	KeyRate       Rate `json:"key_rate,omitzero"`
	// Weights must not be modified.
	Weights []KeyWeight `json:"key_weights,omitempty"`
	OnLimit OnLimit     `json:"on_limit,omitzero"`
	Admit   Admit       `json:"admit,omitzero"`

	// The fields below are stored apart; see takeLater.

	Scope    Scope    `json:"scope,omitzero"`
	KeyOrder KeyOrder `json:"key_order,omitzero"`
	// KeyDebounce delays each new task, which then replaces those of its key that have not begun.
	KeyDebounce time.Duration `json:"key_debounce_ns,omitzero"`
	// KeyDebounceMax is how long constant traffic can postpone the run of a key; see LongestDebounce.
	KeyDebounceMax time.Duration `json:"key_debounce_max_ns,omitzero"`
	// KeyMaxRunningFor and KeyRateFor must not be modified.
	KeyMaxRunningFor []KeyMaxRunning `json:"key_max_running_for,omitempty"`
	KeyRateFor       []KeyRate       `json:"key_rate_for,omitempty"`

	Balance Balance `json:"balance,omitzero"`
	// MaxWait is how long a call may wait for its first attempt. It does not apply to jobs.
	MaxWait time.Duration `json:"max_wait_ns,omitzero"`

	Defaults FunctionDefaults `json:"defaults,omitzero"`
}

// OnLimit is what happens to a new task that can't run at once. The values are those of the
// contract.
type OnLimit int32

const (
	// Wait queues the task.
	Wait OnLimit = iota
	// Refuse refuses the task if a limit would make it wait.
	Refuse
	// KeepLatest queues the task and cancels the older queued tasks of its key.
	KeepLatest
	_ // the contract's second name for Wait
	// KeepFirst drops the task if its key has an unfinished one.
	KeepFirst
)

// Admit selects the new tasks that are accepted. The values are those of the contract.
type Admit int32

const (
	// AdmitAll accepts tasks however long they will wait.
	AdmitAll Admit = iota
	// AdmitInTime refuses tasks that are predicted to miss their deadline.
	AdmitInTime
)

// Bounds of FunctionLimits.
const (
	MaxLimit      = 1_000_000 // of running attempts, and of the count and the burst of a rate
	MaxRatePeriod = 24 * time.Hour
	MaxWeight     = 1000
	// maxRefill is how long a rate may take to earn its burst.
	maxRefill = 365 * 24 * time.Hour
)

// Rate allows Count events in each Per, evenly spaced. After a pause, Burst of them may
// happen at once; see EffectiveBurst.
type Rate struct {
	Count int           `json:"count"`
	Per   time.Duration `json:"per_ns"`
	Burst int           `json:"burst,omitzero"`
}

// Interval returns the time between two events, rounded up; 0 without a limit.
func (r Rate) Interval() time.Duration {
	if r.Count == 0 {
		return 0
	}
	return (r.Per + time.Duration(r.Count) - 1) / time.Duration(r.Count)
}

// EffectiveBurst returns Burst or, if that is 0, one more than the events of a tenth of a
// second. With less, each late timer would lower a high rate.
func (r Rate) EffectiveBurst() int {
	if r.Burst > 0 || r.Count == 0 {
		return r.Burst
	}
	return 1 + int(100*time.Millisecond/r.Interval())
}

// String returns the rate without its burst, such as 50/s or 3/10m; empty without a limit.
func (r Rate) String() string {
	if r.Count == 0 {
		return ""
	}
	for i, unit := range [...]time.Duration{time.Hour, time.Minute, time.Second} {
		if r.Per == unit {
			return fmt.Sprintf("%d/%c", r.Count, "hms"[i])
		}
		if r.Per%unit == 0 {
			return fmt.Sprintf("%d/%d%c", r.Count, r.Per/unit, "hms"[i])
		}
	}
	return strconv.Itoa(r.Count) + "/" + r.Per.String()
}

// IsZero reports whether l has no effect.
func (l *FunctionLimits) IsZero() bool { return l.Equal(&FunctionLimits{}) }

// Equal reports whether all fields are the same.
func (l *FunctionLimits) Equal(other *FunctionLimits) bool {
	a, b := *l, *other
	if len(a.Weights)+len(b.Weights) == 0 {
		a.Weights, b.Weights = nil, nil
	}
	if len(a.KeyMaxRunningFor)+len(b.KeyMaxRunningFor) == 0 {
		a.KeyMaxRunningFor, b.KeyMaxRunningFor = nil, nil
	}
	if len(a.KeyRateFor)+len(b.KeyRateFor) == 0 {
		a.KeyRateFor, b.KeyRateFor = nil, nil
	}
	return reflect.DeepEqual(a, b)
}

// Check returns an *InvalidError unless all fields are within their bounds.
func (l *FunctionLimits) Check() error {
	switch {
	case l.MaxRunning < 0 || l.MaxRunning > MaxLimit:
		return badLimit("max_running is %d; give 1 to %d, or 0 for no limit", l.MaxRunning, MaxLimit)
	case l.KeyMaxRunning < 0 || l.KeyMaxRunning > MaxLimit:
		return badLimit("key_max_running is %d; give 1 to %d, or 0 for no limit", l.KeyMaxRunning, MaxLimit)
	case l.OnLimit < Wait || l.OnLimit > KeepLatest && l.OnLimit != KeepFirst:
		return badLimit("on_limit is %d, which this balancer does not know", l.OnLimit)
	case l.Admit < AdmitAll || l.Admit > AdmitInTime:
		return badLimit("admit is %d, which this balancer does not know", l.Admit)
	}
	return cmp.Or(l.Rate.check("rate"), l.KeyRate.check("key_rate"), l.checkOrder(), l.checkBalancing(),
		l.Defaults.check(), checkPatterns("key_weights", l.Weights),
		checkPatterns("key_max_running_for", l.KeyMaxRunningFor), checkPatterns("key_rate_for", l.KeyRateFor))
}

// badLimit returns the error for a limit. It formats durations as users write them.
func badLimit(format string, args ...any) error {
	for i, arg := range args {
		if d, ok := arg.(time.Duration); ok {
			args[i] = timespan.Exact(d)
		}
	}
	return &InvalidError{"limits", fmt.Sprintf(format, args...)}
}

func (r Rate) check(name string) error {
	switch {
	case r == Rate{}:
	case r == Rate{Burst: r.Burst}:
		return badLimit("%s has only a burst; give the rate too", name)
	case r.Count < 1 || r.Count > MaxLimit:
		return badLimit("the count of %s is %d; give 1 to %d", name, r.Count, MaxLimit)
	case r.Per < time.Millisecond || r.Per > MaxRatePeriod:
		return badLimit("the period of %s is %v; give 1ms to 24h", name, r.Per)
	case r.Burst < 0 || r.Burst > MaxLimit:
		return badLimit("the burst of %s is %d; give 1 to %d, or 0 for the default", name, r.Burst, MaxLimit)
	case time.Duration(r.Burst) > maxRefill/r.Interval():
		return badLimit("the burst of %s is %d; give at most %d, the tasks of a year", name, r.Burst, int64(maxRefill/r.Interval()))
	}
	return nil
}
