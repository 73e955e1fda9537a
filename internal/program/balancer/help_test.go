package balancer

import (
	"bytes"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"reparto/internal/cli"
)

var flagLine = regexp.MustCompile(`(?m)^  (?:-\w, |    )--([a-z-]+)`)

// helpFlags returns what the balancer prints for arg, and the flags in it in their order.
func helpFlags(t *testing.T, arg string) (text string, flags []string) {
	t.Helper()
	var out, errs bytes.Buffer
	if code := run(t.Context(), []string{arg}, strings.NewReader(""), &out, &errs); code != cli.OK {
		t.Fatalf("%s: exit code %d, %s", arg, code, &errs)
	}
	for _, m := range flagLine.FindAllStringSubmatch(out.String(), -1) {
		flags = append(flags, m[1])
	}
	for line := range strings.Lines(out.String()) {
		if n := len([]rune(strings.TrimSuffix(line, "\n"))); n > 100 {
			t.Errorf("%s: a line has %d columns, want at most 100: %s", arg, n, line)
		}
	}
	return out.String(), flags
}

func TestHelp_ManyFlags_IsShortAndHelpAllHasEachFlagOnce(t *testing.T) {
	short, common := helpFlags(t, "--help")
	if len(common) < 10 || len(common) > 25 || !strings.Contains(short, "--help-all shows all") {
		t.Errorf("--help has %d flags, want 10 to 25, and a pointer to --help-all:\n%s", len(common), short)
	}
	for _, name := range []string{"backoff", "max-backoff", "default-retention", "failed-retention"} {
		if !strings.Contains(short, "--"+name+" duration") {
			t.Errorf("--help lacks --%s, which jobs need", name)
		}
	}
	full, all := helpFlags(t, "--help-all")
	count := map[string]int{}
	for _, name := range all {
		count[name]++
	}
	newCommand().Flags().VisitAll(func(f *pflag.Flag) {
		if count[f.Name] != 1 {
			t.Errorf("--help-all has --%s %d times, want once", f.Name, count[f.Name])
		}
	})
	if strings.Contains(full, "\nFlags:\n") {
		t.Errorf("a flag of the balancer is in no group of internal/cli/help.go:\n%s", full)
	}
}
