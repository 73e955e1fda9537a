package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

const closing = "<!-- /bench-peers -->"

// markdown returns the table with its results, and says which rows have failed.
func (t table) markdown(r results) string {
	r = t.withShares(r)
	head := t.head
	for _, c := range t.columns {
		head += " | " + c.title
	}
	lines := []string{"| " + head + " |", strings.Repeat("|---", strings.Count(head, "|")+1) + "|"}
	note := "One round."
	if r.rounds > 1 {
		note = fmt.Sprintf("Medians of %d rounds.", r.rounds)
	}
	if r.hardware != "" {
		note += " Machine: " + r.hardware + "."
	}
	for _, of := range t.listedRows() {
		line := of.name
		for _, c := range t.columns {
			line += " | " + r.cell(of.name, c)
		}
		lines = append(lines, "| "+line+" |")
		if n := r.failed[of.name]; n > 0 {
			note += fmt.Sprintf(" Failed measurements of %s: %d.", strings.ReplaceAll(of.name, " | ", ", "), n)
		}
	}
	return strings.Join(append(lines, "", note), "\n")
}

// publish writes the table and its setup into the repository at root. The setup may be empty.
func (t table) publish(root, setup string, r results) error {
	return rewrite(filepath.Join(root, "docs", "benchmarks.md"), func(page string) (string, error) {
		page, err := replaced(page, t.name, t.markdown(r)+"\n")
		if err != nil {
			return "", err
		}
		return withSetup(page, t.name, setup)
	})
}

func rewrite(file string, change func(page string) (string, error)) error {
	old, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	page, err := change(string(old))
	if err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	return os.WriteFile(file, []byte(page), 0o644)
}

// replaced returns the page with text between the markers that have this name.
func replaced(page, name, text string) (string, error) {
	before, _, after, err := cutBlock(page, name)
	if err != nil {
		return "", err
	}
	return before + "\n" + text + after, nil
}

// cutBlock splits a page at the inner ends of the markers that have this name.
func cutBlock(page, name string) (before, block, after string, err error) {
	opening := "<!-- bench-peers:" + name + " -->"
	before, rest, ok := strings.Cut(page, opening)
	if !ok {
		return "", "", "", fmt.Errorf("no %s", opening)
	}
	block, after, ok = strings.Cut(rest, closing)
	if !ok {
		return "", "", "", fmt.Errorf("no %s after %s", closing, opening)
	}
	return before + opening, block, closing + after, nil
}
