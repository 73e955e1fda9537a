package cli

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
)

const day = 24 * time.Hour

// Every way to set a duration accepts days and weeks.
func TestRun_DurationInDays_IsAccepted(t *testing.T) {
	for name, c := range map[string]struct {
		args []string
		env  string
		file string
		want time.Duration
	}{
		"flag":        {args: []string{"--keep", "2w"}, want: 14 * day},
		"environment": {env: "3d", want: 3 * day},
		"file":        {file: "keep: 1d12h", want: 36 * time.Hour},
		"default":     {want: 7 * day},
	} {
		os.Unsetenv("REPARTO_KEEP") // t.Setenv restores it
		var got time.Duration
		cmd := &cobra.Command{Use: "prog", RunE: func(*cobra.Command, []string) error { return nil }}
		AddConfigFlags(cmd.Flags())
		cmd.Flags().DurationVar(&got, "keep", 7*day, "how long")
		cmd.Flags().Duration("none", 0, "a flag without a default")
		if c.env != "" {
			t.Setenv("REPARTO_KEEP", c.env)
		}
		if c.file != "" {
			path := filepath.Join(t.TempDir(), "c.yaml")
			if err := os.WriteFile(path, []byte(c.file), 0o600); err != nil {
				t.Fatal(err)
			}
			c.args = []string{"--config", path}
		}
		var out bytes.Buffer
		if code := Run(t.Context(), cmd, c.args, strings.NewReader(""), &out, &out); code != OK || got != c.want {
			t.Errorf("%s: exit code %d, %v, want %v; %s", name, code, got, c.want, &out)
		}
	}
}
