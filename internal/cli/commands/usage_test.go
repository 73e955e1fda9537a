package commands

import (
	"io"
	"regexp"
	"strings"
	"testing"

	"reparto/internal/cli"
	"reparto/internal/test/testkit"
)

func TestHelp_Commands_AreGroupedByPurpose(t *testing.T) {
	var out strings.Builder
	Run(t.Context(), []string{"--help"}, nil, &out, io.Discard)
	help := out.String()
	if !regexp.MustCompile(`\nCommands to run tasks:\n(  .*\n)*  submit `).MatchString(help) || strings.Contains(help, "Additional Commands") {
		t.Errorf("a command is not in its group:\n%s", help)
	}
}

func TestPayload_NameOfAFlag_IsSentWithAWarning(t *testing.T) {
	b := startBalancer(t, nil)
	const warning = `warning: "-b[^"]*" comes after FUNCTION, so it is a payload and not the flag --balancer;[^\n]*\n`
	b.want(t, cli.OK, `(\S+\n){3}`+warning, "enqueue", "echo", "x", "-b", "host")
	b.want(t, cli.OK, `-b=host\n-o\n`+warning, "submit", "echo", "-b=host", "-o")
	b.want(t, cli.OK, `-b\n`+warning, "run", "echo", "-b")
	b.want(t, cli.OK, `-b\n`, "submit", "echo", "--", "-b")
	b.want(t, cli.OK, `-3\n-é\nab\n`, "submit", "echo", "-3", "-é", "ab")
}

func TestSubmit_FailureInATerminal_IsPrintedOnce(t *testing.T) {
	b := startBalancer(t, nil)
	_, terminal, screen := openTerminal(t, 80, 24)
	args := []string{"submit", "--balancer", b.address, "sum", "1", "x"}
	if code := Run(t.Context(), args, nil, terminal, terminal); code != cli.Failed {
		t.Errorf("exit code %d", code)
	}
	testkit.Eventually(t, "the last line is shown", func() bool { return strings.Contains(screen(), "1 of 2 tasks failed") })
	const message = "invalid literal for int() with base 10: 'x'"
	if got := screen(); strings.Count(got, message) != 1 || !strings.Contains(got, "ERROR: task 2: "+message+" (INVALID_PAYLOAD, attempt 1, worker w1)\n") {
		t.Errorf("the terminal shows %q", got)
	}

	var piped strings.Builder
	Run(t.Context(), args, nil, &piped, terminal)
	if got := piped.String(); got != "1\nERROR: "+message+"\n" {
		t.Errorf("a pipe gets %q", got)
	}
}
