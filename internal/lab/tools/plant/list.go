package main

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
)

// A fault is one entry of a list:
//
//	=== line-skips-its-head: promise 6
//	What the product does wrong, in any number of lines.
//	theme: ordered graphs
//	@@ internal/core/balance/key_lines.go
//	 a line that stays
//	-a line that is replaced
//	+a line that replaces it, in which PLANTED is true while this fault is switched on
//
// The theme is optional. It names the seeds that are most likely to find the fault, as the simulation's flag
// -sim.theme does. A fault may have several hunks, each with its own @@. Indentation does not count. Text before the
// first entry is ignored.
type fault struct {
	name, promise, theme string
	hunks                []*hunk
}

// A hunk changes the one place of a file that has its old lines.
type hunk struct {
	file  string
	lines []string // each begins with a space, - or +
}

// switchWord stands for the fault's switch in new lines.
const switchWord = "PLANTED"

var heading = regexp.MustCompile(`^=== ([a-z0-9-]+): promise (\d+)$`)

func readList(path string) ([]*fault, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	faults, err := parseList(string(text))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return faults, nil
}

func parseList(text string) (faults []*fault, _ error) {
	var current *hunk
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimRight(line, " \t\r")
		file, beginsHunk := strings.CutPrefix(line, "@@ ")
		theme, namesTheme := strings.CutPrefix(line, "theme: ")
		switch {
		case strings.HasPrefix(line, "==="):
			parts := heading.FindStringSubmatch(line)
			if parts == nil {
				return nil, fmt.Errorf("line %d: want a heading such as %q", i+1, "=== some-name: promise 6")
			}
			faults, current = append(faults, &fault{name: parts[1], promise: parts[2]}), nil
		case beginsHunk && len(faults) > 0:
			last := faults[len(faults)-1]
			current = &hunk{file: file}
			last.hunks = append(last.hunks, current)
		case namesTheme && current == nil && len(faults) > 0:
			faults[len(faults)-1].theme = theme
		case current == nil || line == "":
		case strings.ContainsAny(line[:1], " -+"):
			current.lines = append(current.lines, line)
		default:
			return nil, fmt.Errorf("line %d: begin a line of a hunk with a space, - or +", i+1)
		}
	}
	var problems []error
	for _, f := range faults {
		if !f.hasSwitch() {
			problems = append(problems, fmt.Errorf("%s: no new line has %s", f.name, switchWord))
		}
	}
	return faults, errors.Join(problems...)
}

func (f *fault) hasSwitch() bool {
	for _, h := range f.hunks {
		for _, line := range h.lines {
			if line[0] == '+' && strings.Contains(line, switchWord) {
				return true
			}
		}
	}
	return false
}
