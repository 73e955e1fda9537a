package balancer

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"reparto/internal/cli"
)

func TestFunctions_File_IsCheckedAndPrinted(t *testing.T) {
	path := filepath.Join(t.TempDir(), "functions.yaml")
	for _, c := range []struct {
		rate, flag string
		code       int
		want       string
	}{
		{"50/s", "--print-config", cli.OK, "# flag\n#   functions:\n#     sum: {key-rate: 50/s}\n"},
		{"50", "--print-config", cli.Usage, "functions.yaml:2: functions.sum: key-rate is"},
		{"50", "--store=memory:", cli.Usage, "functions.yaml:2: functions.sum: key-rate is"},
	} {
		if err := os.WriteFile(path, []byte("functions:\n  sum: {key-rate: "+c.rate+"}\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		var out bytes.Buffer
		if code := run(t.Context(), []string{"--functions", path, c.flag}, strings.NewReader(""), &out, &out); code != c.code || !strings.Contains(out.String(), c.want) {
			t.Errorf("%+v: exit code %d\n%s", c, code, &out)
		}
	}
}
