package commands

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"reparto/internal/cli"
)

func TestVariables_SetForAnotherCommand_DoNotSteerThisOne(t *testing.T) {
	const both, one = `\{"task_id":"b"[^\n]*\n\{"task_id":"a"[^\n]*\n`, `\{"task_id":"a"[^\n]*\n`
	list := []string{"list", "--output", "json"}
	for name, c := range map[string]struct {
		env  map[string]string
		args []string
		code int
		want string
	}{
		"metadata, list":        {map[string]string{"METADATA": "team=shop"}, list, cli.OK, both},
		"metadata, all":         {map[string]string{"METADATA": "team=shop"}, []string{"cancel", "--all", "--function", "f", "--dry-run"}, cli.OK, `1 task would be cancelled\nREPARTO_METADATA is for new tasks.*`},
		"filter is named":       {map[string]string{"FUNCTION": "f"}, list, cli.OK, one + `only tasks that match REPARTO_FUNCTION=f,.*`},
		"filter is named, all":  {map[string]string{"FUNCTION": "f"}, []string{"cancel", "--all", "--state", "queued"}, cli.OK, `1 task cancelled\nonly tasks that match REPARTO_FUNCTION=f,.*`},
		"in a command":          {map[string]string{"FUNCTION": "f", "TASK_FUNCTION": "f"}, list, cli.OK, both},
		"set by a command":      {map[string]string{"FUNCTION": "f", "TASK_FUNCTION": "g"}, list, cli.OK, one + `only .*`},
		"state of list":         {map[string]string{"STATE": "failed"}, []string{"cancel", "a"}, cli.OK, `a CANCELLED\n`},
		"all":                   {map[string]string{"ALL": "true"}, []string{"cancel", "a"}, cli.OK, `a CANCELLED\n`},
		"name of a cluster":     {map[string]string{"CLUSTER": "prod"}, []string{"functions"}, cli.OK, `FUNCTION .*`},
		"wait of enqueue":       {map[string]string{"WAIT": "true"}, []string{"run", "sum", "1,2"}, cli.OK, `3\n`},
		"wait of run":           {map[string]string{"WAIT": "1ms"}, []string{"run", "f", "x"}, cli.Failed, `.*no outcome after 1ms.*`},
		"own variable first":    {map[string]string{"WAIT": "1ms", "RUN_WAIT": "2ms"}, []string{"run", "f", "x"}, cli.Failed, `.*no outcome after 2ms.*`},
		"own variable is wrong": {map[string]string{"RUN_WAIT": "true"}, []string{"run", "f", "x"}, cli.Usage, `.*REPARTO_RUN_WAIT is "true".*`},
	} {
		t.Run(name, func(t *testing.T) {
			b := startBalancer(t, nil)
			b.want(t, cli.OK, `a\n`, "enqueue", "--id", "a", "f", "1")
			b.want(t, cli.OK, `b\n`, "enqueue", "--id", "b", "g", "1")
			for name, value := range c.env {
				t.Setenv("REPARTO_"+name, value)
			}
			b.want(t, c.code, c.want, c.args...)
		})
	}
}

func TestVariables_OverriddenByFlags_CauseNoWarning(t *testing.T) {
	b := startBalancer(t, nil)
	tokenFile := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(tokenFile, []byte("of-the-file"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("REPARTO_BALANCER", "127.0.0.1:1")
	t.Setenv("REPARTO_TOKEN", "of-the-variable")
	for _, command := range [][]string{{"submit", "echo", "hi"}, {"functions"}} {
		args := slices.Insert(command, 1, "-b", b.address, "--token-file", tokenFile)
		var out, errs bytes.Buffer
		if code := Run(t.Context(), args, strings.NewReader(""), &out, &errs); code != cli.OK || errs.Len() > 0 {
			t.Errorf("%s: exit code %d, stderr %q", args, code, &errs)
		}
	}
}
