package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"reparto/internal/cli"
)

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "driver" {
		main()
	}
	goleak.VerifyTestMain(m)
}

func TestConform_EachOutcome_HasItsExitCode(t *testing.T) {
	known := filepath.Join(t.TempDir(), "known")
	if err := os.WriteFile(known, []byte("# not yet\n\nslots/* # all\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{"--run", "slots/prefetch-*"}, cli.OK, "Go: 1 passed, 0 failed"},
		{[]string{"--run", "slots/prefetch-*", "--known", known}, cli.Failed, "remove it from the known failures"},
		{[]string{"--driver", "no-such-driver"}, cli.Failed, "no-such-driver"},
		{[]string{"--run", "slots"}, cli.Usage, `no row matches "slots"`},
		{[]string{"--known", known + ".missing"}, cli.Usage, "--known"},
		{[]string{"--parallel", "0"}, cli.Usage, "--parallel is 0"},
	} {
		var out strings.Builder
		if code := run(t.Context(), c.args, strings.NewReader(""), &out, &out); code != c.code || !strings.Contains(out.String(), c.want) {
			t.Errorf("%q: exit %d, want %d and %q in\n%s", c.args, code, c.code, c.want, &out)
		}
	}
}
