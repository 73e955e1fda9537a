package cli

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"reparto/internal/border/textport/classiclog"
)

func TestLogger_LongValues_AreShortened(t *testing.T) {
	long := "begin" + strings.Repeat("é", 1<<20) + "end"
	for _, form := range []string{"text", "json", "classic"} {
		l := AddLogFlags(pflag.NewFlagSet("", pflag.ContinueOnError), slog.LevelInfo)
		l.form.Value = form
		var out bytes.Buffer
		l.Logger(&out, &out, classiclog.Options{}).With("id", long).Warn(long, "error", errors.New(long))
		if got := out.String(); len(got) > 8<<10 || strings.Count(got, "begin") != 3 || strings.Count(got, "end") != 3 {
			t.Errorf("%s: %d bytes: %.100s", form, len(got), got)
		}
	}
}
