package main

import (
	"strings"
	"testing"
)

func TestWithSetup_SomeTablesRunAgain_OthersKeepTheirSetup(t *testing.T) {
	page := "<!-- bench-peers:setup -->\n- **Jobs; Calls; Steps.** Old.\n" + closing +
		"\n## Jobs\n<!-- bench-peers:jobs -->" + closing +
		"\n## Calls\n<!-- bench-peers:calls -->" + closing +
		"\n### Steps\n<!-- bench-peers:runs -->" + closing
	for _, step := range []struct{ table, setup, want string }{
		{"jobs", "New.", "- **Calls; Steps.** Old.\n- **Jobs.** New."},
		{"jobs", "New.", "- **Calls; Steps.** Old.\n- **Jobs.** New."},
		{"calls", "New.", "- **Steps.** Old.\n- **Jobs; Calls.** New."},
		{"runs", "", "- **Jobs; Calls.** New."},
	} {
		var err error
		page, err = withSetup(page, step.table, step.setup)
		_, got, _, _ := cutBlock(page, "setup")
		if err != nil || strings.TrimSpace(got) != step.want {
			t.Fatalf("%+v: got %s, %v", step, got, err)
		}
	}
}

func TestDescribeMachines_QuotedTables_NamesTheMachineOfEach(t *testing.T) {
	const usual = "2 cores at 2.00GHz"
	for machineOfCalls, want := range map[string]string{
		usual:     "share 2 cores at 2.00GHz.",
		"8 cores": "share 2 cores at 2.00GHz (jobs; bad-day; streams; requests), or 8 cores (calls).",
	} {
		var page strings.Builder
		for _, of := range allTables(1) {
			r := results{hardware: usual, failed: map[string]int{of.rows[0].name: 1}}
			if of.name == "calls" {
				r.hardware = machineOfCalls
			}
			if of.headline == nil {
				r.hardware = "another machine"
			}
			page.WriteString("\n## " + of.name + "\n<!-- bench-peers:" + of.name + " -->\n" + of.markdown(r) + "\n" + closing)
		}
		if got, err := describeMachines(page.String()); err != nil || !strings.HasSuffix(got, want) {
			t.Errorf("got %q, %v; want %q at its end", got, err, want)
		}
	}
}
