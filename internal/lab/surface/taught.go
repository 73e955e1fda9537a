package main

import (
	"fmt"
	"io/fs"
	"regexp"
	"strings"
)

// userDocs are the files of a release from which users learn what to write.
var userDocs = []string{
	"README.md", "sdk/*/README.md",
	"docs/start/*.md", "docs/guides/*.md", "docs/reference/*.md", "docs/operate/*.md", "docs/examples/*/main.go",
}

// vocabulary has each word of a release's user docs, as spelling returns it.
type vocabulary map[string]bool

var identifier = regexp.MustCompile(`[A-Za-z_]\w*`)

// spelling makes MaxAttempts, maxAttempts and max_attempts one word, since a page often names an option only once.
func spelling(name string) string { return strings.ToLower(strings.ReplaceAll(name, "_", "")) }

func readVocabulary(release fs.FS) (vocabulary, error) {
	words := vocabulary{}
	for _, pattern := range userDocs {
		paths, err := fs.Glob(release, pattern)
		if err != nil {
			return nil, err
		}
		if len(paths) == 0 {
			return nil, fmt.Errorf("the release has no file %s, so its names would be unprotected: update userDocs", pattern)
		}
		for _, path := range paths {
			page, err := fs.ReadFile(release, path)
			if err != nil {
				return nil, err
			}
			for _, word := range identifier.FindAllString(string(page), -1) {
				words[spelling(word)] = true
			}
		}
	}
	return words, nil
}

// teaches reports whether a break may concern a program that follows the docs. That holds for every break, except one
// in an SDK whose name occurs nowhere in the docs, neither in code nor in prose.
func (v vocabulary) teaches(part, text string) bool {
	name := brokenName(part, text)
	return name == "" || v[spelling(name)]
}

var (
	// goChange matches what apidiff says of a name that has gone or changed, and captures its path.
	goChange = regexp.MustCompile(`^([^:,]+)(?:, method set of [^:]+)?: (?:removed$|changed from )`)
	// factChange matches what missing says of a fact of the SDKs for Python and TypeScript, and captures its path.
	factChange = regexp.MustCompile(`^(?:gone|new): (.+?)(?:$|: | (?:is|takes|needs|may be|extends) )`)
	// unwritten matches the parts of a path that programs use through syntax, without writing their names.
	unwritten = regexp.MustCompile(`__\w+__|@\w+| value\b`)
)

// brokenName returns the function, type, method or field that a break is about: the last name in its path. A
// parameter counts as its function. It returns "" for the contract, the programs, and any other kind of break.
func brokenName(part, text string) string {
	var change []string
	switch part {
	case "go":
		change = goChange.FindStringSubmatch(text)
	case "python", "typescript":
		change = factChange.FindStringSubmatch(text)
	}
	if change == nil {
		return ""
	}
	names := identifier.FindAllString(unwritten.ReplaceAllString(change[1], ""), -1)
	if len(names) == 0 {
		return ""
	}
	return names[len(names)-1]
}
