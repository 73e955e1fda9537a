package commands

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"reparto/internal/cli"
	"reparto/internal/test/testkit"
)

func TestTaskCommands_IDsFromStandardInput_AreTakenInOrder(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	b := startBalancer(t, nil)
	var numbers, want strings.Builder
	for i := range 1100 { // beyond one batch of enqueue
		fmt.Fprintln(&numbers, i)
		fmt.Fprintln(&want, i)
	}
	code, ids, errs := b.asked(t, numbers.String(), "enqueue", "sum", "-")
	if code != cli.OK {
		t.Fatalf("enqueue: exit code %d, %s", code, errs)
	}
	if code, out, errs := b.asked(t, ids, "wait", "-"); code != cli.OK || out != want.String() || errs != "" {
		t.Errorf("wait: exit code %d, %d bytes of %d, stderr %q", code, len(out), want.Len(), errs)
	}

	code, out, errs := b.asked(t, ids, "wait", "--unordered", "-")
	got := strings.Split(strings.TrimSpace(out), "\n")
	var all []string
	for i, id := range strings.Fields(ids) {
		all = append(all, fmt.Sprint(id, " ", i))
	}
	slices.Sort(got)
	slices.Sort(all)
	if code != cli.OK || errs != "" || !slices.Equal(got, all) {
		t.Errorf("wait --unordered: exit code %d, %d lines of %d, stderr %q", code, len(got), len(all), errs)
	}

	few := strings.Join(strings.Fields(ids)[:2], "\n\n")                    // enqueue prints an empty line for a refused task
	for _, command := range []string{"cancel", "retry", "get", "explain"} { // all but retry take tasks that have ended
		_, out, errs := b.asked(t, few, command, "-")
		for _, id := range strings.Fields(few) {
			if !strings.Contains(out+errs, id) {
				t.Errorf("%s: nothing about task %s: stdout %q, stderr %q", command, id, out, errs)
			}
		}
	}
}

func TestWaitUnordered_FailedAndUnfinishedTasks_ExitWithFailure(t *testing.T) {
	b := startBalancer(t, nil)
	b.want(t, cli.OK, `bad\n`, "enqueue", "--id", "bad", "sum", "x")
	b.want(t, cli.OK, `later\n`, "enqueue", "--id", "later", "--delay", "1h", "sum", "1")
	b.want(t, cli.Failed, `bad ERROR: invalid.*\n`, "wait", "--unordered", "bad")
	b.want(t, cli.Failed, `later: the task is still SCHEDULED after 10ms; .*\n`, "wait", "--unordered", "--timeout", "10ms", "later")
}

func TestWait_Arrival_FindsATaskThatComesLater(t *testing.T) {
	b := startBalancer(t, nil)
	var waiting sync.WaitGroup
	defer waiting.Wait()
	waiting.Go(func() { b.want(t, cli.OK, `3\n`, "wait", "--arrival", "1m", "later") })
	b.want(t, cli.Failed, `.*no such task.*`, "wait", "--arrival", "30ms", "later")
	b.want(t, cli.OK, `later\n`, "enqueue", "--id", "later", "sum", "1,2")
}

func TestJSON_HiddenCharacters_AreEscaped(t *testing.T) {
	b := startBalancer(t, nil)
	b.want(t, cli.OK, `a\n`, "enqueue", "--id", "a", "--metadata", "x=\u009b\u202e", "echo", "x")
	b.want(t, cli.OK, `.*"\\u009b\\u202e".*`, "get", "--output", "json", "a")
}

func TestTaskCommands_DashBesideIDs_IsWrongUsage(t *testing.T) {
	b := startBalancer(t, nil)
	b.want(t, cli.Usage, `client get: - for standard input must be the only ID; there are 2 .*\n`, "get", "a", "-")
}

func TestTaskCommands_NoIDsOnStdin_SelectNoTask(t *testing.T) {
	b := startBalancer(t, nil)
	b.want(t, cli.OK, `3\n`, "run", "sum", "1,2")
	b.want(t, cli.OK, `later\n`, "enqueue", "--id", "later", "--delay", "1h", "sum", "1")
	for _, command := range []string{"cancel", "delete", "explain", "get", "retry", "wait", "watch"} {
		b.want(t, cli.OK, ``, command, "-")
	}
	b.want(t, cli.OK, ``, "wait", "--unordered", "-")
	b.want(t, cli.OK, ``, "watch", "--after", "1", "-")
}
