package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"
)

// A tally has the results of one package.
type tally struct {
	tests map[string]*record // by the name of a top-level test that has passed or failed

	// crashes has the command and the output of each process that has failed without a failed test: by a timeout,
	// a panic in a goroutine, or a check in TestMain.
	crashes []string
}

// A record has the results of one top-level test.
type record struct {
	runs, failures int
	fastest        time.Duration
	firstFailure   string // the command and the output
}

// A testRun is a top-level test that has begun, and not ended yet.
type testRun struct {
	output strings.Builder

	// seconds has the time of the test, and the sums for each level of its subtests. The time that Go reports for a
	// test leaves out its parallel subtests.
	seconds map[int]float64
}

func (r *testRun) duration() time.Duration {
	return time.Duration(slices.Max(slices.Collect(maps.Values(r.seconds))) * float64(time.Second))
}

func newTally() *tally { return &tally{tests: map[string]*record{}} }

func (t *tally) add(o outcome) {
	running := map[string]*testRun{} // the empty name has the output outside of tests
	testFailed := false
	for _, e := range o.events {
		name, _, inSubtest := strings.Cut(e.Test, "/")
		if running[name] == nil {
			running[name] = &testRun{seconds: map[int]float64{}}
		}
		run := running[name]
		run.seconds[strings.Count(e.Test, "/")] += e.Elapsed
		if !isProgress(e.Output) {
			run.output.WriteString(e.Output)
		}
		if name == "" || inSubtest {
			continue
		}
		switch e.Action {
		case "pass":
			t.countRun(name, run.duration())
			delete(running, name)
		case "fail":
			t.countRun(name, run.duration())
			t.countFailure(name, o.command+"\n"+run.output.String())
			delete(running, name)
			testFailed = true
		case "skip":
			delete(running, name)
		}
	}
	if o.err != nil && !testFailed {
		report := fmt.Sprintf("%s: %v\n", o.command, o.err)
		for _, name := range slices.Sorted(maps.Keys(running)) {
			report += running[name].output.String()
		}
		t.crashes = append(t.crashes, report)
	}
}

// isProgress reports whether a line only says that a test begins, pauses or has passed.
func isProgress(line string) bool {
	return strings.HasPrefix(line, "=== ") || strings.HasPrefix(strings.TrimSpace(line), "--- PASS")
}

func (t *tally) countRun(name string, took time.Duration) {
	if t.tests[name] == nil {
		t.tests[name] = &record{fastest: took}
	}
	r := t.tests[name]
	r.runs++
	r.fastest = min(r.fastest, took)
}

func (t *tally) countFailure(name, report string) {
	r := t.tests[name]
	r.failures++
	if r.failures == 1 {
		r.firstFailure = report
	}
}

// finished returns the tests that need no further run: the slow ones, and the quick ones that have had their runs.
func (t *tally) finished(quickLimit time.Duration, quickRuns int) []string {
	var names []string
	for name, r := range t.tests {
		if r.fastest >= quickLimit || r.runs >= quickRuns {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

func (t *tally) failed() bool {
	for _, r := range t.tests {
		if r.failures > 0 {
			return true
		}
	}
	return len(t.crashes) > 0
}

func (t *tally) print(out io.Writer, importPath string, took time.Duration) {
	runs := 0
	for _, name := range slices.Sorted(maps.Keys(t.tests)) {
		r := t.tests[name]
		runs += r.runs
		if r.failures > 0 {
			fmt.Fprintf(out, "FAIL: %s failed %d of %d runs, first in\n%s", name, r.failures, r.runs, r.firstFailure)
		}
	}
	if len(t.crashes) > 0 {
		fmt.Fprintf(out, "FAIL: %d processes failed without a failed test, first\n%s", len(t.crashes), t.crashes[0])
	}
	verdict := "ok  "
	if t.failed() {
		verdict = "FAIL"
	}
	fmt.Fprintf(out, "%s\t%s\t%d tests, %d runs, %.0fs\n", verdict, importPath, len(t.tests), runs, took.Seconds())
}
