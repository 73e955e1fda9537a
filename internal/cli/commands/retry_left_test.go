package commands

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"reparto/client"
	"reparto/internal/cli"
)

func TestRetryAll_ManyDependentsAreLeft_PrintedCommandContinuesOnlyThose(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	b := startBalancer(t, nil)
	var tasks []client.DurableTask
	for i := range maxContinued + 2 {
		id, key := fmt.Sprint("first-", i), "mine"
		if i == 0 {
			key = "other"
		}
		tasks = append(tasks,
			client.DurableTask{ID: id, Key: key, Function: "absent"},
			client.DurableTask{ID: fmt.Sprint("second-", i), Function: "second", After: client.After{IDs: []string{id}}})
	}
	c, err := client.Dial(b.address)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	c.EnqueueAll(t.Context(), tasks)
	b.want(t, cli.OK, `101 tasks cancelled\n`, "cancel", "--all", "--function", "absent")
	for i := range maxContinued + 2 {
		_, _ = c.Wait(t.Context(), fmt.Sprint("second-", i))
	}
	_, _, said := b.asked(t, "", "retry", "--all", "--key", "mine")
	printed := regexp.MustCompile(`left cancelled: 100 dependents; to continue: reparto retry --dependents --balancer \S+ - < '?(.+?)'?\n`).FindStringSubmatch(said)
	if printed == nil {
		t.Fatal(said)
	}
	ids, err := os.ReadFile(printed[1])
	if code, _, said := b.asked(t, string(ids), "retry", "--dependents", "-"); err != nil || code != cli.OK {
		t.Fatal(err, said)
	}
	b.want(t, cli.OK, `ID [^\n]*\n(\w+-0 [^\n]*\n){2}`, "list", "--state", "cancelled")
	b.want(t, cli.OK, `1 task would be queued again\nincluded: 1 dependency that must run first\n`+countedHint, "retry", "--all", "--id-prefix", "second-0", "--dry-run")
	b.want(t, cli.Usage, `.*--after is empty.*`, "cancel", "--all", "--function", "absent", "--after", "")
}

func TestRetryAll_DependencyWasDeleted_SaysWhatItLeftAndHowToLearnWhy(t *testing.T) {
	b := startBalancer(t, nil)
	b.want(t, cli.OK, `.*`, "enqueue", "--id", "first", "absent", "x")
	b.want(t, cli.OK, `.*`, "enqueue", "--id", "second", "--after", "first", "absent", "x")
	b.want(t, cli.OK, `.*`, "cancel", "--all", "--function", "absent")
	b.want(t, cli.OK, `.*`, "delete", "first")
	const left = `left out: 1 task .*reparto retry ID .*`
	b.want(t, cli.OK, `0 tasks would be queued again\n`+left, "retry", "--all", "--function", "absent", "--dry-run")
	b.want(t, cli.OK, `\{"matched":1,"refused":1\}\n`+left, "retry", "--all", "--function", "absent", "--output", "json")
	if _, _, said := b.asked(t, "", "retry", "second"); !strings.Contains(said, "first") {
		t.Errorf("the retry by ID does not name the dependency: %s", said)
	}
}
