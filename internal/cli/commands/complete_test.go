package commands

import (
	"strings"
	"testing"

	"reparto/internal/cli"
)

func TestCompletion_Values_ComeFromTheBalancer(t *testing.T) {
	b := startBalancer(t, nil)
	awaitWorker(t, b)
	b.want(t, cli.OK, `good\n`, "enqueue", "--id", "good", "sum", "1")
	b.want(t, cli.OK, `1\n`, "wait", "good")
	b.want(t, cli.OK, `later\n`, "enqueue", "--id", "later", "--delay", "1h", "sum", "1")
	for line, want := range map[string]string{
		"submit s":                      "sleep sum",
		"submit --metadata a=b -b %s s": "sleep sum",
		"submit sum ":                   "", // a payload
		"enqueue ec":                    "echo",
		"pause ec":                      "echo",
		"drain ":                        "w1",
		"list --function su":            "sum",
		"list --state f":                "scheduled queued running succeeded failed cancelled expired", // the shell selects
		"submit --output ":              "text json",
		"get ":                          "later good",
		"get later ":                    "good",
		"cancel ":                       "later",
		"retry ":                        "",
	} {
		t.Setenv("REPARTO_BALANCER", b.address) // as in a shell's profile
		args := append([]string{"__complete"}, strings.Split(strings.ReplaceAll(line, "%s", b.address), " ")...)
		var out, errs strings.Builder
		code := Run(t.Context(), args, strings.NewReader(""), &out, &errs)
		var words []string
		for offered := range strings.Lines(out.String()) {
			if word, _, _ := strings.Cut(strings.TrimSpace(offered), "\t"); !strings.HasPrefix(word, ":") {
				words = append(words, word)
			}
		}
		if got := strings.Join(words, " "); code != cli.OK || got != want {
			t.Errorf("%s: exit code %d, %q, want %q; %s", line, code, got, want, errs.String())
		}
		if !strings.HasSuffix(out.String(), "\n:4\n") && out.String() != ":4\n" { // 4: no names of files
			t.Errorf("%s: offers names of files: %s", line, out.String())
		}
	}
}
