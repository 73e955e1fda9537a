package balancer

import (
	"bytes"
	"strings"
	"testing"

	"reparto/internal/cli"
)

func TestFunctionsVariable_OfAWorker_IsNoFile(t *testing.T) {
	for value, want := range map[string]int{"sum,echo": cli.OK, "sum": cli.OK, "missing.yaml": cli.Usage, "/etc/missing": cli.Usage} {
		t.Setenv("REPARTO_FUNCTIONS", value)
		var out, errs bytes.Buffer
		code := run(t.Context(), []string{"--print-config"}, nil, &out, &errs)
		if code != want || strings.Contains(errs.String(), value) != (want == cli.Usage) {
			t.Errorf("REPARTO_FUNCTIONS=%s: exit code %d, want %d: %s", value, code, want, &errs)
		}
	}
}
