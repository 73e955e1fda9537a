package commands

import (
	"strings"
	"testing"

	"reparto/internal/cli"
)

func TestAnswer_ResultFileOrFailure_EndsAManualTask(t *testing.T) {
	b := startBalancer(t, nil)
	b.want(t, cli.OK, `.*`, "enqueue", "--manual", "--id", "ok", "approve", "40 EUR", "50 EUR")
	if _, out, _ := b.asked(t, "", "list", "--function", "approve", "--waiting"); firstColumn(out) != "ok-2ok-1" {
		t.Errorf("want both tasks:\n%s", out)
	}
	for _, args := range [][]string{{"ok-1"}, {"--fail", "", "ok-1", "no"}, {"--file", "-", "ok-1", "yes"}} {
		b.want(t, cli.Usage, `.*: give .*`, append([]string{"answer"}, args...)...)
	}
	b.want(t, cli.OK, `ok-1 SUCCEEDED\n`, "answer", "ok-1", "yes")
	b.want(t, cli.OK, `yes\n`, "wait", "ok-1")
	if code, _, note := b.asked(t, "yes", "answer", "--file", "-", "ok-1"); code != cli.OK {
		t.Errorf("a repeat from a file: exit code %d, %q", code, note)
	}
	if code, _, note := b.asked(t, "yes", "answer", "ok-1", "-"); code != cli.OK {
		t.Errorf("a repeat from standard input: exit code %d, %q", code, note)
	}
	b.want(t, cli.OK, `ok-2 FAILED\n`, "answer", "ok-2", "--fail", "REJECTED", "too much")
	if code, _, note := b.asked(t, "", "answer", "ok-2", "yes"); code != cli.Failed || !strings.Contains(note, "REJECTED (too much)") {
		t.Errorf("another answer: exit code %d, %q", code, note)
	}
}
