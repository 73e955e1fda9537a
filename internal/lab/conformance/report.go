package conformance

import (
	"fmt"
	"strings"
	"time"
)

// Verdict is how a row ended.
type Verdict string

// The verdicts. Only Failed fails the exam.
const (
	Passed  Verdict = "pass"
	Failed  Verdict = "FAIL"
	Skipped Verdict = "not offered"
	Known   Verdict = "known failure"
)

// Result is the result of one row for one SDK.
type Result struct {
	// Name and Rule are those of the row, and Level is must or may.
	Name, Level, Rule string
	Verdict           Verdict
	// Detail is why the row was skipped, or why it failed, with the last messages.
	Detail string
	Took   time.Duration
}

// Report has the results of one SDK, in the order of the rows.
type Report struct {
	SDK     string
	Results []Result
}

// Count returns the number of rows with that verdict.
func (r Report) Count(v Verdict) (n int) {
	for _, result := range r.Results {
		if result.Verdict == v {
			n++
		}
	}
	return n
}

// Text returns a table for a terminal, followed by the details of each failure.
func (r Report) Text() string {
	var table, failures strings.Builder
	for _, row := range r.Results {
		fmt.Fprintf(&table, "%-42s %-4s %5.1fs  %s\n", row.Name, row.Level, row.Took.Seconds(), row.Verdict)
		if row.Verdict == Failed {
			fmt.Fprintf(&failures, "\n--- %s: %s\n%s\n", row.Name, row.Rule, row.Detail)
		}
	}
	return fmt.Sprintf("%s%s\n%s: %d passed, %d failed, %d known failures, %d not offered\n",
		&table, &failures, r.SDK, r.Count(Passed), r.Count(Failed), r.Count(Known), r.Count(Skipped))
}

const introduction = `# SDK conformance

<!-- Written by conform --markdown. To update it, run .ci/conformance --rewrite. -->

Every SDK takes the same exam: a scripted balancer plays each row below against it, over TCP. An SDK has to pass every *must* row, and every *may* row that it offers. Behaviour that is not listed here may differ between the SDKs. To examine another SDK, see [sdk-drivers.md](sdk-drivers.md).

`

// Markdown returns the page with the rules, and with the rows that an SDK does not pass. There must be at
// least one report, and all must have the same rows.
func Markdown(reports []Report) string {
	var page strings.Builder
	page.WriteString(introduction + "## Results\n\n")
	for _, r := range reports {
		fmt.Fprintf(&page, "- %s passes %d of %d rows.\n", r.SDK, r.Count(Passed), len(r.Results))
		for _, row := range r.Results {
			switch row.Verdict {
			case Skipped:
				fmt.Fprintf(&page, "  - `%s`: %s: %s\n", row.Name, row.Verdict, row.Detail)
			case Failed, Known:
				fmt.Fprintf(&page, "  - `%s`: %s\n", row.Name, row.Verdict)
			case Passed:
			}
		}
	}
	page.WriteString("\n## Rules\n\n| row | level | rule |\n|---|---|---|\n")
	for _, row := range reports[0].Results {
		fmt.Fprintf(&page, "| `%s` | %s | %s |\n", row.Name, row.Level, row.Rule)
	}
	return page.String()
}
