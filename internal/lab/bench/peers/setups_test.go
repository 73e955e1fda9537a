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
