package commands

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"reparto/internal/cli"
)

// firstColumn returns the IDs of a table.
func firstColumn(table string) (ids string) {
	for _, line := range strings.Split(table, "\n")[1:] {
		id, _, _ := strings.Cut(line, " ")
		ids += id
	}
	return ids
}

func TestList_Orders_TableIsNewestFirstAndJSONByID(t *testing.T) {
	b := startBalancer(t, nil)
	for _, id := range []string{"b", "c", "a"} {
		b.want(t, cli.OK, `.*`, "enqueue", "--delay", "1h", "--id", id, "--key", "of-"+id, "sum", "1")
	}
	b.want(t, cli.OK, `.*`, "cancel", "a", "b", "c")
	for flags, want := range map[string]string{
		"": "acb", "--order id": "cba", "--order finished": "cba", "--state cancelled": "cba", "--state cancelled --order enqueued": "acb", "--key of-c": "c",
	} {
		if _, out, note := b.asked(t, "", append([]string{"list"}, strings.Fields(flags)...)...); firstColumn(out) != want {
			t.Errorf("list %s: want %s:\n%s%s", flags, want, out, note)
		}
	}
	b.want(t, cli.OK, `ID .* KEY +MESSAGE\na .* of-a .*`, "list")
	b.want(t, cli.OK, `[^\n]*of-c[^\n]*\n[^\n]*of-b[^\n]*\n[^\n]*of-a[^\n]*\n`, "list", "--output", "json")
}

func TestList_TimeRunsOut_SaysSoAndCanBeContinued(t *testing.T) {
	b := startBalancer(t, nil)
	b.want(t, cli.OK, `.*`, "enqueue", "--delay", "1h", "--id", "0", "rare", "1")
	if code, _, note := b.asked(t, "", append([]string{"enqueue", "--delay", "1h", "sum"}, slices.Repeat([]string{"1"}, 10_000)...)...); code != cli.OK {
		t.Fatal(note)
	}
	args := []string{"list", "--function", "rare", "--order", "id", "--search-time", "1ns"}
	code, out, note := b.asked(t, "", args...)
	rest := regexp.MustCompile(`the search has stopped .* add (--order .*)\n`).FindStringSubmatch(note)
	if code != cli.Failed || firstColumn(out) != "" || rest == nil {
		t.Fatalf("exit code %d, stdout %q, stderr %q", code, out, note)
	}
	if code, out, note = b.asked(t, "", append(args, strings.Fields(rest[1])...)...); code != cli.OK || firstColumn(out) != "0" || note != "" {
		t.Errorf("continued: exit code %d, stdout %q, stderr %q", code, out, note)
	}
}

func TestDelete_ByIDOrFilter_RemovesOnlyFinishedTasks(t *testing.T) {
	b := startBalancer(t, nil)
	for i, id := range []string{"a", "ab", "b", "c", "d"} {
		b.want(t, cli.OK, `.*`, "enqueue", "--delay", "1h", "--id", id, "--key", fmt.Sprint(i%2), "sum", "1")
	}
	b.want(t, cli.OK, `.*`, "cancel", "a", "ab", "b", "c")
	b.want(t, cli.OK, `a deleted\n`, "delete", "a")
	if code, _, note := b.asked(t, "", "delete", "d"); code != cli.Failed || !strings.Contains(note, "cancel it first") {
		t.Errorf("a waiting task: exit code %d, %q", code, note)
	}
	b.want(t, cli.OK, `1 task would be deleted\n`+countedHint, "delete", "--all", "--key", "0", "--dry-run")
	b.want(t, cli.OK, `1 task deleted\n`, "delete", "--all", "--key", "0")
	b.want(t, cli.OK, `\{"task_id":"c","deleted":true\}\n`, "delete", "--output", "json", "c")
	if _, out, _ := b.asked(t, "", "list"); firstColumn(out) != "dab" {
		t.Errorf("want d and ab:\n%s", out)
	}
}

func TestDelete_FilterWithOnlyUnfinishedTasks_AdvisesToCancel(t *testing.T) {
	b := startBalancer(t, nil)
	b.want(t, cli.OK, `.*`, "enqueue", "--delay", "1h", "sum", "1")
	code, out, note := b.asked(t, "", "delete", "--all", "--function", "sum")
	if code != cli.OK || out != "0 tasks deleted\n" || !strings.Contains(note, "reparto cancel --all") {
		t.Errorf("exit code %d, stdout %q, stderr %q", code, out, note)
	}
	b.want(t, cli.OK, `1 task cancelled\n`, "cancel", "--all", "--function", "sum")
	b.want(t, cli.OK, `1 task deleted\n`, "delete", "--all", "--function", "sum")
}
