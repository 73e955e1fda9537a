package main

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// list says how the release's tests in one language end with today's SDK. Its file has these lines:
//
//	at least N             that many tests must pass, and hardly more
//	NAME # REASON          this test must not pass; a * stands for any text
//	maybe NAME # REASON    this test passes or fails by chance
//	helper PATH # REASON   .ci/previous takes today's version of this file, which has no tests
type list struct {
	atLeast int
	differ  []entry
}

type entry struct {
	name    string
	pattern *regexp.Regexp
	mayPass bool
}

func readList(path string) (l list, _ error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return l, err
	}
	for line := range strings.Lines(string(text)) {
		name, reason, _ := strings.Cut(strings.TrimSpace(line), " # ")
		name = strings.TrimSpace(name)
		switch number, isCount := strings.CutPrefix(name, "at least "); {
		case name == "" || name[0] == '#':
		case isCount:
			if l.atLeast, err = strconv.Atoi(number); err != nil {
				return l, fmt.Errorf("%s: %w", path, err)
			}
		case reason == "":
			return l, fmt.Errorf("%s: %q has no reason: add one after \" # \"", path, name)
		case !strings.HasPrefix(name, "helper "):
			name, mayPass := strings.CutPrefix(name, "maybe ")
			pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(name), `\*`, ".*") + "$"
			l.differ = append(l.differ, entry{name, regexp.MustCompile(pattern), mayPass})
		}
	}
	if l.atLeast < 1 {
		return l, fmt.Errorf("%s does not say how many tests must pass: add the line \"at least N\"", path)
	}
	return l, nil
}

// surprises returns an error for each test that has not ended as the list says.
func (l list) surprises(tests results) (problems []error) {
	for _, name := range slices.Sorted(maps.Keys(tests)) {
		listed := slices.IndexFunc(l.differ, func(e entry) bool { return e.pattern.MatchString(name) })
		switch r := tests[name]; {
		case r.passed && listed >= 0 && !l.differ[listed].mayPass:
			problems = append(problems, fmt.Errorf("FAIL: %s\n\tpasses: take it off the list", name))
		case !r.passed && listed < 0:
			const advice = "does not pass: mend the SDK, or list the test with its reason"
			problems = append(problems, fmt.Errorf("FAIL: %s\n\t%s\n%.2000s", name, advice, r.output))
		}
	}
	return problems
}

// gaps returns an error for each sign that a whole run has checked too little.
func (l list) gaps(tests results) (problems []error) {
	names := slices.Collect(maps.Keys(tests))
	for _, e := range l.differ {
		if !slices.ContainsFunc(names, e.pattern.MatchString) {
			problems = append(problems, fmt.Errorf("FAIL: %s\n\tis listed, but no such test has run", e.name))
		}
	}
	passed := tests.passed()
	if passed < l.atLeast {
		const advice = "lower that number only by the tests that you list"
		problems = append(problems, fmt.Errorf("FAIL: %d tests pass, want at least %d: %s", passed, l.atLeast, advice))
	}
	if l.atLeast < passed-passed/50 {
		problems = append(problems, fmt.Errorf("FAIL: the list demands too few tests: write \"at least %d\"", passed))
	}
	if differ := len(tests) - passed; differ > len(tests)/10 {
		problems = append(problems, fmt.Errorf("FAIL: %d tests differ, which is more than a tenth", differ))
	}
	return problems
}
