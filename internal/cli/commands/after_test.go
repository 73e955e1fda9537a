package commands

import (
	"os"
	"path/filepath"
	"testing"

	"reparto/internal/cli"
)

func TestAfter_EachFormOfAList_NamesTheSameTask(t *testing.T) {
	b := startBalancer(t, nil)
	b.want(t, cli.OK, "p-1\np-2\n", "enqueue", "--id", "p", "nobody", "a", "b")
	file := filepath.Join(t.TempDir(), "ids")
	if err := os.WriteFile(file, []byte("\uFEFFp-1\r\np-2\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, form := range [][]string{{"--after", "p-1,p-2"}, {"--after", "p-1\np-2"}, {"--after", "p-1", "--after", "p-2"}, {"--after-file", file}} {
		b.want(t, cli.OK, `join\n(.*existed already: it is SCHEDULED, and waits.*)?`, append(append([]string{"enqueue", "--id", "join"}, form...), "echo")...)
	}
	b.want(t, cli.OK, `.*SCHEDULED \(waiting\).*after +p-1, p-2.*waits for +p-1, p-2.*`, "get", "join")
	b.want(t, cli.OK, `ID[^\n]*\njoin[^\n]*SCHEDULED \(waiting\)[^\n]*\n`, "list", "--waiting")
	b.want(t, cli.Usage, `.*leave out waiting tasks.*`, "list", "--waiting=false")
	b.want(t, cli.Usage, `.*leave out waiting tasks.*`, "cancel", "--all", "--waiting=false")
	b.want(t, cli.OK, `.*`, "cancel", "p-2")
	b.want(t, cli.Failed, `.*`, "wait", "join")
	b.want(t, cli.OK, `.*first cause +p-2 CANCELLED.*`, "get", "join")
	b.want(t, cli.OK, `.*"cause":\{"task_id":"p-2","state":"CANCELLED","failure":\{"reason":"TASK_CANCELLED".*`, "get", "--output", "json", "join")
}

func TestAfter_NoIDs_IsRefusedInsteadOfRunningEarly(t *testing.T) {
	b := startBalancer(t, nil)
	for _, flags := range [][]string{{"--after", ""}, {"--after", "a\n\nb"}, {"--after-file", os.DevNull}, {"--after-file", "missing"}, {"--pipe"}} {
		for _, command := range []string{"enqueue", "run"} {
			b.want(t, cli.Usage, `.*--after.*`, append(append([]string{command}, flags...), "echo", "x")...)
		}
	}
}

func TestRun_Pipe_NeedsNoPayload(t *testing.T) {
	b := startBalancer(t, nil)
	b.want(t, cli.OK, "a\n", "enqueue", "--id", "a", "echo", "1,2")
	b.want(t, cli.OK, "3\n", "run", "--after", "a", "--pipe", "sum")
}
