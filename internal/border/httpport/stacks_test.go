package httpport

import (
	"strings"
	"testing"

	"reparto/internal/api"
)

func TestGetTask_FailedTask_HasItsStackAlsoAfterAWait(t *testing.T) {
	p := open(t, api.Options{}, Options{})
	p.do("POST", "/v1/functions/sum", "x", "Idempotency-Key: a", "Prefer: respond-async")
	for _, c := range []struct {
		path     string
		hasStack bool
	}{{"/v1/tasks/a?wait=1m", true}, {"/v1/tasks/a", true}, {"/v1/tasks", false}} {
		got := p.do("GET", c.path, "").body
		if strings.Contains(got, "sum.go:7") != c.hasStack || !strings.Contains(got, "NO_RETRY_NOT_REQUESTED") {
			t.Errorf("%s: %s", c.path, got)
		}
	}
}
