package commands

import (
	"slices"
	"strings"
	"testing"

	"reparto/internal/cli"
)

var bulkCommands = [][]string{{"cancel"}, {"retry"}, {"delete"}, {"run-now"}, {"reschedule", "--delay=0s"}}

func TestAll_FilterThatWouldBeDropped_IsRefusedByName(t *testing.T) {
	b := startBalancer(t, nil)
	b.want(t, cli.OK, `.*`, "enqueue", "--id=t", "--key=b", "--delay=1h", "f", "1")
	slips := [][]string{
		{"--state= "},
		{"--older-than=-1h"},
		{"--newer-than=-1h"},
		{"--newer-than=0"},
		{"--key=a", "--key=b"},
		{"--key=", "--key=b"},
		{"--older-than=3d", "--older-than=1ns"},
		{"--dry-run", "--dry-run=false"},
		{"--key", "--dry-run"},
	}
	for _, name := range filterNames {
		slips = append(slips, []string{"--" + name + "="})
	}
	for _, command := range bulkCommands {
		for _, slip := range slips {
			name, _, _ := strings.Cut(slip[0], "=")
			b.want(t, cli.Usage, `.*`+name+`.*`, slices.Concat(command, []string{"--all", "--no-parent"}, slip)...)
		}
	}
	b.want(t, cli.OK, `1 task would be cancelled\n`+countedHint, "cancel", "--all", "--key=b", "--key=b",
		"--newer-than=1h", "--newer-than=60m", "--older-than=0", "--dry-run=false", "--dry-run")
	t.Setenv("REPARTO_OWNER", "")
	b.want(t, cli.Usage, `.*REPARTO_OWNER is empty.*`, "cancel", "--all", "--function=f")
	b.want(t, cli.Usage, `.*REPARTO_OWNER is empty.*`, "list")
	b.want(t, cli.Usage, `.*--owner is empty.*`, "list", "--owner=a", "--owner=")
}

func TestEmptyVariable_OfAFilter_OnlyAChangeRefusesIt(t *testing.T) {
	b := startBalancer(t, nil)
	b.want(t, cli.OK, `.*`, "enqueue", "--id=t", "--manual", "f", "1")
	t.Setenv("REPARTO_FUNCTION", "")
	b.want(t, cli.Usage, `.*REPARTO_FUNCTION is empty.*`, "cancel", "--all", "--manual")
	b.want(t, cli.OK, `.*t +f .*SCHEDULED.*`, "list")
}

func TestTaskFlags_EmptyValue_IsRefusedUnlessAVariableHasIt(t *testing.T) {
	b := startBalancer(t, nil)
	for _, command := range []string{"enqueue", "run"} {
		for _, flag := range []string{"--id", "--unique", "--run-at", "--expire-at"} {
			b.want(t, cli.Usage, `.*`+flag+` is empty.*`, command, flag+"=", "f", "1")
		}
	}
	b.want(t, cli.Usage, `.*--id is empty.*`, "submit", "--id=", "f", "1")
	t.Setenv("REPARTO_ID", "")
	t.Setenv("REPARTO_RUN_AT", "")
	b.want(t, cli.OK, `.*`, "enqueue", "--key=", "f", "1")
}

func TestDryRun_ThatWouldBeIgnored_IsRefused(t *testing.T) {
	b := startBalancer(t, nil)
	b.want(t, cli.OK, `.*`, "enqueue", "--id=t", "--manual", "f", "1")
	b.want(t, cli.Usage, `.*no dry run.*`, "cancel", "--", "t", "--dry-run")
	b.want(t, cli.Usage, `.*no dry run.*`, "cancel", "t", "\u2014dry-run")
	t.Setenv("REPARTO_DRY_RUN", "yes")
	others := [][]string{{"answer", "t"}, {"send", "t"}, {"pause"}, {"resume"}, {"drain"}}
	for _, name := range []string{"put", "pause", "resume", "trigger", "backfill", "delete"} {
		others = append(others, []string{"schedule", name})
	}
	for _, command := range slices.Concat(bulkCommands, others) {
		if command[0] == "retry" { // it has a dry run for one task
			continue
		}
		b.want(t, cli.Usage, `.*REPARTO_DRY_RUN is set.*`, slices.Concat(command, []string{"t"})...)
	}
	b.want(t, cli.OK, `1 task would be cancelled\n`+countedHint, "cancel", "--all", "--function=f")
	t.Setenv("REPARTO_DRY_RUN", "0")
	b.want(t, cli.OK, `t SUCCEEDED\n`, "answer", "t", "yes")
}
