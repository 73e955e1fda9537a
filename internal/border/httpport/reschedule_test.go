package httpport

import (
	"strings"
	"testing"

	"reparto/internal/api"
)

func TestReschedule_TimeInTheQuery_MovesTheTask(t *testing.T) {
	p := open(t, api.Options{}, Options{})
	p.do("POST", "/v1/functions/unserved", "", "Idempotency-Key: a", "Prefer: respond-async", "Reparto-Delay: 1h")
	for _, c := range []struct {
		path string
		code int
		want string
	}{
		{"a/reschedule", 400, "/run-now"},
		{"a/reschedule?delay=soon", 400, "give a duration"},
		{"a/run-now?delay=2h", 400, "/reschedule"},
		{"a/run-now?dry_run=true", 400, "dry run"},
		{"a/reschedule?delay=2h&dryRun=true", 400, "no such query parameter"},
		{"a/reschedule?delay=30d", 200, "SCHEDULED"},
		{"a/reschedule?delay=30d&ttl=1h", 200, "SCHEDULED"},
		{"a/reschedule?delay=60d", 409, "TASK_EXPIRES_FIRST"},
		{"a/reschedule?delay=30d2h&time_to_live=1h", 200, "SCHEDULED"},
		{"a/run-now", 200, "QUEUED"},
		{"a/reschedule?run_at=2001-01-01T00:00:00Z", 200, "QUEUED"},
		{"a/reschedule?run_at=2001-01-01T00:00:00+01:00", 200, "QUEUED"},
		{"a/reschedule?delay=1h", 409, "TASK_NOT_SCHEDULED"},
	} {
		if got := p.do("POST", "/v1/tasks/"+c.path, ""); got.code != c.code || !strings.Contains(got.body, c.want) {
			t.Errorf("%s: %d %s; want %d with %s", c.path, got.code, got.body, c.code, c.want)
		}
	}
}
