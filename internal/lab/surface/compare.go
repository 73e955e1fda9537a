package main

import (
	"strings"
)

// missing returns the facts of old that now lacks, and the demands that it has added.
func missing(old, now []string) (breaks []string) {
	before, after := setOf(old), setOf(now)
	for _, fact := range old {
		if !strings.HasPrefix(fact, "! ") && !after[fact] {
			breaks = append(breaks, "gone: "+fact)
		}
	}
	for _, line := range now {
		demand, is := strings.CutPrefix(line, "! ")
		if subject, _, _ := strings.Cut(demand, " needs "); is && before[subject] && !before[line] {
			breaks = append(breaks, "new: "+demand)
		}
	}
	return breaks
}

func setOf(lines []string) map[string]bool {
	set := map[string]bool{}
	for _, line := range lines {
		set[line] = true
	}
	return set
}
