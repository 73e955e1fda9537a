package manual

import (
	"cmp"
	"maps"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// oldPathsPage has the table of the manual's pages that have moved. The documentation website builds its redirects from
// that table.
const oldPathsPage = "docs/reference/old-paths.md"

// oldPathRow matches a row in oldPathsPage. Its groups are the old path, and the relative link to today's page,
// without its heading.
var oldPathRow = regexp.MustCompile("(?m)^\\| `(.+)` \\| \\[.+\\]\\(([^#\n]+)(?:#.+)?\\) \\|$")

// TestLinks_OfReleases_Resolve checks that the links of past releases still lead to a page of today's manual. A release
// shows such links in its error messages and configuration files, for example.
func TestLinks_OfReleases_Resolve(t *testing.T) {
	commits := regexp.MustCompile(`(?m)^\w+`).FindAllString(readFile(t, ".ci/releases"), -1)
	if len(commits) == 0 {
		t.Fatal("no release is listed")
	}
	var released []string
	for _, commit := range commits {
		links := linksOfRelease(t, commit)
		if len(links) == 0 {
			t.Errorf("release %s names no page", commit)
		}
		released = slices.AppendSeq(released, maps.Keys(links))
	}
	for _, fault := range checkOldPaths(read(t, os.DirFS(root)), released) {
		t.Error(fault)
	}
}

// checkOldPaths checks that the links in `released`, which past releases show to their users, still work. Each must
// reach a page or heading of the manual, directly or through the table of moved pages. checkOldPaths returns a sorted
// list of the broken links, and of the wrong rows in that table. `files` maps the repository's paths to their contents.
func checkOldPaths(files map[string][]byte, released []string) (faults []string) {
	movedTo := map[string]string{}
	for _, row := range oldPathRow.FindAllStringSubmatch(string(files[oldPathsPage]), -1) {
		old, target := row[1], path.Join(path.Dir(oldPathsPage), row[2])
		movedTo[old] = target
		if files[old] != nil {
			faults = append(faults, old+": a file has this old path: delete the file or the row")
		}
		if files[target] == nil {
			faults = append(faults, old+": its row leads to "+target+", which is missing")
		}
	}
	for _, link := range released {
		name, heading, _ := strings.Cut(link, "#")
		name = cmp.Or(movedTo[name], name)
		if files[name] == nil {
			faults = append(faults, link+": a release names this page: add a row to "+oldPathsPage)
		} else if heading != "" && !parse(files[name]).anchors[heading] {
			faults = append(faults, link+": a release names this heading: keep it in "+name)
		}
	}
	slices.Sort(faults)
	return slices.Compact(faults)
}

// linksOfRelease returns the links to the manual that a release shows to its users. It skips the links in tests, tools
// and source comments: people read those in a checkout, whose copy of the manual still has the linked pages.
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
