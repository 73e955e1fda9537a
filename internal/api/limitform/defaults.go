package limitform

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/text/parse"
	"reparto/internal/text/timespan"
)

// DefaultPrefix begins the names of the Fields that are defaults for tasks, and no limits.
const DefaultPrefix = "default-"

var (
	defaultMaxAttempts = number(DefaultPrefix+"max-attempts", "`N` attempts may fail, for tasks that name no number",
		func(l *task.FunctionLimits) *int { return &l.Defaults.MaxAttempts })
	defaultAttemptTimeout = duration(DefaultPrefix+"attempt-timeout", "an attempt may take this `DURATION`, for tasks that name none",
		func(l *task.FunctionLimits) *time.Duration { return &l.Defaults.AttemptTimeout })
	defaultRetention = duration(DefaultPrefix+"retention", "the outcome is kept for this `DURATION`, for durable tasks that name none",
		func(l *task.FunctionLimits) *time.Duration { return &l.Defaults.Retention })
)

func duration(name, usage string, at func(*task.FunctionLimits) *time.Duration) Field {
	return Field{Name: name, Usage: usage,
		Get: func(l *task.FunctionLimits) string {
			if *at(l) == 0 {
				return ""
			}
			return timespan.Exact(*at(l))
		},
		Set: func(l *task.FunctionLimits, text string) (err error) {
			if *at(l), err = parse.Duration(cmp.Or(strings.TrimSpace(text), "0")); err != nil {
				return fmt.Errorf("%s is %.64q; give a duration such as 10s or 5m, or 0 for none", name, text)
			}
			return nil
		},
	}
}
