package commands

import (
	"slices"
	"testing"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/cli"
	"reparto/internal/wire/runs"
)

func TestTree_FailedTask_ShowsWhatItHasStopped(t *testing.T) {
	b := startBalancer(t, nil)
	b.want(t, cli.OK, `.*`, "enqueue", "--id", "p", "sum", "1,2", "x\x1b")
	b.want(t, cli.OK, `.*`, "enqueue", "--id", "join", "--after", "p-1,p-2", "echo")
	b.want(t, cli.Failed, `.*`, "wait", "p-1", "join")
	b.want(t, cli.OK, `3 tasks in \S+: 1 failed, 1 cancelled, 1 succeeded\n.*sum +p-2 +FAILED [^\x1b]*echo +join +CANCELLED .* after p-1, p-2\n`, "tree", "p-2")
	b.want(t, cli.OK, `\{"task_id":"p-1","tasks":3,.*"phase":"ran","start_time":.*"task_id":"join","function":"echo","state":"CANCELLED","after":\["p-1","p-2"\].*`, "tree", "--output", "json", "p-1")
	b.want(t, cli.Failed, `.*nothing.*`, "tree", "nothing")

	b.want(t, cli.OK, `.*`, append([]string{"enqueue", "--id", "n", "--after", "p-1", "nobody"}, slices.Repeat([]string{"x"}, 30)...)...)
	b.want(t, cli.OK, `33 tasks.*nobody × 30 [^\n]*\n└─ nobody +n-7 [^\n]*\n`, "tree", "n-7")
	b.want(t, cli.OK, `33 tasks.* n-30 .*`, "tree", "--unfold", "n-7")
}

func TestTree_Details_ExplainAMissingTaskAndABareReason(t *testing.T) {
	for want, row := range map[string]*runs.Row{
		"deleted, or you may not see it": {State: runs.Missing},
		"REJECTED":                       {State: runs.Failed, Failure: &pb.Failure{Reason: "REJECTED"}},
	} {
		row.Kind, row.Node = runs.TaskRow, &runs.Node{State: row.State}
		table := treeTable{short: func(text string, _ int) string { return text }}
		table.add(row, "", "")
		if got := table.rows[0][len(treeColumns)-1]; got != want {
			t.Errorf("the details are %q, want %q", got, want)
		}
	}
}
