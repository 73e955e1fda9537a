package commands

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"reparto/internal/cli"
	"reparto/worker"
)

// recording returns a file with a task for each payload and result, and then a tail.
func recording(t *testing.T, tail string, pairs ...string) string {
	var text strings.Builder
	for i := 0; i < len(pairs); i += 2 {
		fmt.Fprintf(&text, `{"time":"2027-01-31T18:00:00Z","seconds":0.25,"function":"old","payload":%q,"result":%q}`+"\n", pairs[i], pairs[i+1])
	}
	name := filepath.Join(t.TempDir(), "traffic.jsonl")
	if err := os.WriteFile(name, []byte(text.String()+tail), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

func TestCompare_Answers_DecideTheReportAndTheExitCode(t *testing.T) {
	b := startBalancer(t, nil)
	same := recording(t, `{"time":"20`, "1,2", "3", "1,x", "ERROR: invalid literal for int() with base 10: 'x'")
	b.want(t, cli.OK, `2 of 2 answers are the same.*recorded +250ms.*line 3 is not complete, and is skipped.*side effects.*`, "compare", same, "--function", "sum")
	other := recording(t, "", "1,2", "3", "2,2", "5", "2,3", "6", "x", "0")
	b.want(t, cli.Failed, `1 of 4 .*2 tasks: different results, such as line 2\n +payload +2,2\n +recorded +"5"\n +new +"4".*1 task: only the new worker fails.*`,
		"compare", other, "--function", "sum", "--window", "4")
	b.want(t, cli.Failed, `\{"tasks":4,"same":1,"differences":\[\{"kind":"different results","tasks":2,.*"p50_seconds":0.25.*`, "compare", other, "--function", "sum", "--output", "json")
	spaced := recording(t, "", "[1,\n2]", "[1, 2]")
	b.want(t, cli.Failed, `.*different white space.*`, "compare", spaced, "--function", "echo")
	for _, flag := range []string{"--ignore-space", "--as-json"} {
		b.want(t, cli.OK, `1 of 1 .*line break.*`, "compare", spaced, "--function", "echo", flag)
	}
	b.want(t, cli.Failed, `0 of 1 .*TASK_EXPIRED.*`, "compare", recording(t, "", "1h", "1h"), "--function", "sleep", "--timeout", "10ms")
}

func TestCompare_DamagedFileOrNoWorker_RunsNothing(t *testing.T) {
	var runs atomic.Int32
	b := startBalancer(t, worker.Handlers{"count": func(context.Context, worker.Task) ([]byte, error) { runs.Add(1); return nil, nil }})
	b.want(t, cli.Usage, `.*line 2 is damaged.*`, "compare", recording(t, "{\n", "a", "b"), "--function", "count")
	b.want(t, cli.Usage, `.*has no tasks.*`, "compare", recording(t, ""), "--function", "count")
	b.want(t, cli.Usage, `.*--function is missing.*`, "compare", recording(t, "", "a", "b"))
	if code, _, stderr := b.asked(t, "", "compare", recording(t, "", "a", "b"), "--function", "nobody"); code == cli.OK || !strings.Contains(stderr, "no worker") || runs.Load() > 0 {
		t.Errorf("exit code %d after %d runs: %s", code, runs.Load(), stderr)
	}
}
