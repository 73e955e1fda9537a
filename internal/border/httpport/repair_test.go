package httpport

import (
	"strings"
	"testing"

	"reparto/internal/api"
)

func TestRepair_Options_ApplyOrAreRefused(t *testing.T) {
	p := open(t, api.Options{}, Options{})
	p.do("POST", "/v1/functions/f", "", "Idempotency-Key: a", "Prefer: respond-async")
	p.do("POST", "/v1/tasks/a/cancel", "")
	for _, c := range [][2]string{
		{"repair?dry_run=true", `"plan"`},
		{"repair?dry_run=maybe", "dry_run"},
		{"repair?dry_run=", "dry"},
		{"repair?dry_run=1&dry_run=0", "dry"},
		{"repair?dry=1", "dry run"},
		{"repair?dry_run=true&keep_failures=true", "keep_failures"},
		{"retry?dry_run=true", "/repair"},
		{"repair?dry_run=1", "CANCELLED"},
		{"repair?dry_run=false", "QUEUED"},
	} {
		if got := p.do("POST", "/v1/tasks/a/"+c[0], ""); !strings.Contains(got.body, c[1]) {
			t.Errorf("%s: got %d %s; want %s", c[0], got.code, got.body, c[1])
		}
	}
}
