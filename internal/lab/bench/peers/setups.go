package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// A run may measure only some tables, and on another machine. So what the pages say about machines and versions always
// names the tables for which it holds.

// setup is a description, and the headings of the tables for which it holds.
type setup struct {
	headings []string
	text     string
}

// withHeading returns the setups with the heading added to the one that has this text.
func withHeading(setups []setup, heading, text string) []setup {
	at := slices.IndexFunc(setups, func(s setup) bool { return s.text == text })
	if at < 0 {
		return append(setups, setup{[]string{heading}, text})
	}
	setups[at].headings = append(setups[at].headings, heading)
	return setups
}

var (
	headingLine = regexp.MustCompile(`(?m)^#{2,} (.+)$`)
	setupLine   = regexp.MustCompile(`(?m)^- \*\*(.+?)\.\*\* (.+)$`)
)

// headingOf returns the heading under which a table of the benchmarks' page stands.
func headingOf(page, name string) (string, error) {
	before, _, _, err := cutBlock(page, name)
	if err != nil {
		return "", err
	}
	headings := headingLine.FindAllStringSubmatch(before, -1)
	if len(headings) == 0 {
		return "", fmt.Errorf("no heading before the table %s", name)
	}
	return headings[len(headings)-1][1], nil
}

// withSetup returns the benchmarks' page with a table listed under the setup that has this text, and under no other.
// If text is empty, the table is not listed.
func withSetup(page, name, text string) (string, error) {
	heading, err := headingOf(page, name)
	if err != nil {
		return "", err
	}
	_, list, _, err := cutBlock(page, "setup")
	if err != nil {
		return "", err
	}
	var setups []setup
	for _, line := range setupLine.FindAllStringSubmatch(list, -1) {
		others := slices.DeleteFunc(strings.Split(line[1], "; "), func(h string) bool { return h == heading })
		if len(others) > 0 {
			setups = append(setups, setup{others, line[2]})
		}
	}
	if text != "" {
		setups = withHeading(setups, heading, text)
	}
	var lines strings.Builder
	for _, s := range setups {
		fmt.Fprintf(&lines, "- **%s.** %s\n", strings.Join(s.headings, "; "), s.text)
	}
	return replaced(page, "setup", lines.String())
}
