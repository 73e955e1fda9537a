package task

import (
	"cmp"
	"time"
)

// FunctionDefaults are the options of a function's new tasks that name none. A zero field leaves
// the choice to the balancer. The JSON form is stored: only add to it.
type FunctionDefaults struct {
	MaxAttempts    int           `json:"max_attempts,omitzero"`
	AttemptTimeout time.Duration `json:"attempt_timeout_ns,omitzero"`
	Retention      time.Duration `json:"retention_ns,omitzero"`
}

// maxDefaultSpan bounds the durations of FunctionDefaults. A balancer's own limits may be lower.
const maxDefaultSpan = 100 * 365 * 24 * time.Hour

func (d FunctionDefaults) check() error {
	switch {
	case d.MaxAttempts < 0 || d.MaxAttempts > MaxMaxAttempts:
		return badLimit("default_max_attempts is %d; give 1 to %d, or 0 for the balancer's default", d.MaxAttempts, MaxMaxAttempts)
	case d.AttemptTimeout != 0 && (d.AttemptTimeout < MinTimeout || d.AttemptTimeout > maxDefaultSpan):
		return badLimit("default_attempt_timeout is %v; give %v to 100 years, or 0 for none", d.AttemptTimeout, MinTimeout)
	case d.Retention != 0 && (d.Retention < time.Second || d.Retention > maxDefaultSpan):
		return badLimit("default_retention is %v; give 1s to 100 years, or 0 for the balancer's default", d.Retention)
	}
	return nil
}

// CheckRetention returns an *InvalidError if the retention exceeds most, the balancer's limit.
func (d FunctionDefaults) CheckRetention(most time.Duration) error {
	if d.Retention > most {
		return badLimit("default_retention is %v; give at most %v, or raise the balancer's --max-retention", d.Retention, most)
	}
	return nil
}

// ApplyToCallback replaces what a new callback has inherited from its task: it can't name options
// of its own. It modifies t.Durable.
func (d FunctionDefaults) ApplyToCallback(t *Task) {
	t.MaxAttempts, t.AttemptTimeout = cmp.Or(d.MaxAttempts, t.MaxAttempts), d.AttemptTimeout
	t.Durable.Retention = cmp.Or(d.Retention, t.Durable.Retention)
	t.Durable.DefaultRetention = t.Durable.DefaultRetention && d.Retention == 0
}

// OnlyDefaults reports whether l restricts nothing.
func (l *FunctionLimits) OnlyDefaults() bool { return l.Equal(&FunctionLimits{Defaults: l.Defaults}) }
