package manual

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// TestLinks_OfReleases_Resolve checks the pages that the programs, configurations and packages of each release name.
func TestLinks_OfReleases_Resolve(t *testing.T) {
	commits := regexp.MustCompile(`(?m)^\w+`).FindAllString(readFile(t, ".ci/releases"), -1)
	if len(commits) == 0 {
		t.Fatal("no release is listed")
	}
	for _, commit := range commits {
		links := linksOfRelease(t, commit)
		if len(links) == 0 {
			t.Errorf("release %s names no page", commit)
		}
		for link := range links {
			name, heading, _ := strings.Cut(link, "#")
			content, err := os.ReadFile(root + name)
			if err != nil {
				t.Errorf("release %s names %s: see docs/internals/site.md#moved-pages", commit, link)
			} else if heading != "" && !parse(content).anchors[heading] {
				t.Errorf("release %s names %s: keep that heading", commit, link)
			}
		}
	}
}

// linksOfRelease leaves out the links of tests, tools and source comments, which are read beside their own manual.
func linksOfRelease(t *testing.T, commit string) map[string]bool {
	err := exec.CommandContext(t.Context(), "git", "cat-file", "-e", commit).Run()
	if err != nil {
		t.Skipf("this copy lacks the history with release %s: %v", commit, err)
	}
	grep := exec.CommandContext(t.Context(), "git", "grep", "-hIF", "docs/", commit, "--",
		"client", "cmd", "deploy", "internal", "sdk", "worker",
		":!*.md", ":!*test*", ":!internal/bench", ":!internal/tools")
	grep.Dir = root
	lines, err := grep.Output()
	if err != nil {
		t.Fatal(err)
	}
	text := regexp.MustCompile(`(?m)^\s*(//|\*).*`).ReplaceAllString(string(lines), "")
	links := map[string]bool{}
	for _, found := range mention.FindAllStringSubmatch(text, -1) {
		if strings.Contains(found[1], ".md") {
			links[found[1]] = true
		}
	}
	return links
}
