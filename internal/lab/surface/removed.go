package main

import (
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strings"
)

const removedList = "internal/lab/surface/removed.txt"

// changelogs has the changelog of each part of the surface.
var changelogs = map[string]string{
	"go": "CHANGELOG.md", "proto": "CHANGELOG.md", "programs": "CHANGELOG.md",
	"python": "sdk/python/CHANGELOG.md", "typescript": "sdk/typescript/CHANGELOG.md",
}

// removal is a line of removedList: a deliberate break, and its upgrade step.
type removal struct {
	line, part, step string
	breaks           *regexp.Regexp // matches "PART TEXT"
}

func readRemovals(source fs.FS) (all []removal, err error) {
	list, err := fs.ReadFile(source, removedList)
	if err != nil {
		return nil, err
	}
	for _, line := range linesOf(list) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		subject, step, _ := strings.Cut(line, " # ")
		part, pattern, _ := strings.Cut(subject, " ")
		if changelogs[part] == "" || strings.TrimSpace(step) == "" {
			return nil, fmt.Errorf("invalid line %q in %s: write PART REGEXP # STEP", line, removedList)
		}
		breaks, err := regexp.Compile("^" + part + " (?:" + pattern + ")$")
		if err != nil {
			return nil, fmt.Errorf("invalid line %q in %s: %w", line, removedList, err)
		}
		all = append(all, removal{line: line, part: part, step: step, breaks: breaks})
	}
	return all, nil
}

// checkStep returns an error unless the changelog has the upgrade step under "Unreleased".
func (r removal) checkStep(source fs.FS) error {
	changelog, err := fs.ReadFile(source, changelogs[r.part])
	if err != nil {
		return err
	}
	_, unreleased, _ := strings.Cut(string(changelog), "\n## Unreleased")
	unreleased, _, _ = strings.Cut(unreleased, "\n## ")
	if !strings.Contains(unreleased, r.step) {
		return fmt.Errorf("%s lacks an upgrade step under Unreleased: add %q", changelogs[r.part], r.step)
	}
	return nil
}

// judge compares the breaks of some parts, each "PART TEXT", with the list of removals in source. It fails for a break
// of something that the release's docs teach and no line matches, for a line that matches no break, and for a line
// without its step. It returns a note for each break that needs no line.
func judge(release, source fs.FS, parts, breaks []string) (notes []string, err error) {
	docs, err := readVocabulary(release)
	if err != nil {
		return nil, err
	}
	removals, err := readRemovals(source)
	if err != nil {
		return nil, err
	}
	var faults []error
	unlisted := slices.Clone(breaks)
	for _, r := range removals {
		faults = append(faults, r.checkStep(source))
		if slices.Contains(parts, r.part) && !slices.ContainsFunc(breaks, r.breaks.MatchString) {
			faults = append(faults, fmt.Errorf("this line of %s matches no break: delete it: %s", removedList, r.line))
		}
		unlisted = slices.DeleteFunc(unlisted, r.breaks.MatchString)
	}
	var taught []string
	for _, line := range unlisted {
		part, text, _ := strings.Cut(line, " ")
		if docs.teaches(part, text) {
			taught = append(taught, line)
		} else {
			notes = append(notes, "not in the release's manual: "+line)
		}
	}
	if len(taught) > 0 {
		const format = "programs that follow the release's manual may break: undo this, or list it in %s:\n%s"
		faults = append(faults, fmt.Errorf(format, removedList, strings.Join(taught, "\n")))
	}
	return notes, errors.Join(faults...)
}
