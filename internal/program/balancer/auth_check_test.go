package balancer

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"reparto/internal/cli"
)

func TestPrintConfig_AuthFile_IsCheckedAndNotShown(t *testing.T) {
	for text, want := range map[string]int{"principals: [{name: shop, monitor: yes}]": cli.OK, "principals: [{name: shop, monitr: yes}]": cli.Usage} {
		path := filepath.Join(t.TempDir(), "auth.yaml")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		var out, errs bytes.Buffer
		code := run(t.Context(), []string{"--auth", path, "--print-config"}, nil, &out, &errs)
		if code != want || strings.Contains(out.String(), "shop") || want != cli.OK && !strings.Contains(errs.String(), "is monitor meant?") {
			t.Errorf("%s: exit code %d\n%s%s", text, code, &out, &errs)
		}
	}
}
