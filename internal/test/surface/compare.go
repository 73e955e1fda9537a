package main

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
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

// judge returns an error for each break that no line of known matches, and for each line that
// matches no break. A line is "RELEASE PART REGEXP", or a comment; those of other parts are
// skipped. A break is "RELEASE PART TEXT".
func judge(known, breaks, parts []string) error {
	var faults []error
	breaks = slices.Clone(breaks)
	for _, line := range known {
		if strings.HasPrefix(line, "#") {
			continue
		}
		words := strings.SplitN(line, " ", 3)
		if len(words) < 3 {
			return fmt.Errorf("%q is not RELEASE PART REGEXP", line)
		}
		pattern, err := regexp.Compile("^" + regexp.QuoteMeta(words[0]+" "+words[1]) + " (?:" + words[2] + ")$")
		if err != nil {
			return err
		}
		n := len(breaks)
		if breaks = slices.DeleteFunc(breaks, pattern.MatchString); len(breaks) == n && slices.Contains(parts, words[1]) {
			faults = append(faults, fmt.Errorf("this contradiction does not occur; delete it: %s", line))
		}
	}
	if len(breaks) > 0 {
		faults = append(faults, fmt.Errorf("programs of a release would break:\n%s", strings.Join(breaks, "\n")))
	}
	return errors.Join(faults...)
}
