package commands

import (
	"strings"
	"testing"

	"reparto/internal/cli"
)

func TestEnqueue_AnyIDAsBase_GivesValidIDs(t *testing.T) {
	b := startBalancer(t, nil)
	const tick = "nightly@2026-12-25T07:30:00Z"
	b.want(t, cli.OK, tick+`\.next\n`, "enqueue", "--id", tick+".next", "sum", "1")
	b.want(t, cli.OK, `[^\n]*\n`, "wait", tick+".next")
	if out := b.want(t, cli.OK, `.*`, "explain", tick+".next"); strings.Contains(out, "schedule") {
		t.Errorf("a client's task counts as that of a schedule: %s", out)
	}
	b.want(t, cli.OK, `1\n2\n`, "submit", "--id", tick, "sum", "1", "2")
	b.want(t, cli.Failed, `.*for the tasks of schedules.*`, "enqueue", "--id", tick, "sum", "1")
	for _, last := range []string{"a", "b"} { // the IDs differ only in what is cut off
		b.want(t, cli.OK, `(x+-\w{32}-[12]\n){2}`, "enqueue", "--id", strings.Repeat("x", 127)+last, "sum", "1", "2")
	}
}

func TestWait_IDLikeAFlag_SuggestsALineThatWorks(t *testing.T) {
	b := startBalancer(t, nil)
	b.want(t, cli.OK, `-x\n`, "enqueue", "--id", "-x", "nobody", "1")
	b.want(t, cli.Failed, `.*'client explain -- -x'.*`, "wait", "--timeout", "1ms", "--", "-x")
	b.want(t, cli.OK, `-x QUEUED.*`, "explain", "--", "-x")
}

func TestRetry_SucceededTask_SaysSo(t *testing.T) {
	b := startBalancer(t, nil)
	b.want(t, cli.OK, `1\n`, "run", "--id", "a", "sum", "1")
	b.want(t, cli.Failed, `.*a: the task has succeeded.*`, "retry", "a")
}
