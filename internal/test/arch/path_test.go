package arch

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func readSource(t *testing.T, name string) string {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(root, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

// pathOfOneCall returns the submatches of a pattern in the architecture's first section. There must be some.
func pathOfOneCall(t *testing.T, pattern string) [][]string {
	t.Helper()
	_, section, _ := strings.Cut(readSource(t, "docs/internals/architecture.md"), "## Read these files first\n")
	section, _, _ = strings.Cut(section, "\n## ")
	found := regexp.MustCompile(pattern).FindAllStringSubmatch(section, -1)
	if len(found) == 0 {
		t.Fatalf("the section %q of architecture.md has nothing like %s", "Read these files first", pattern)
	}
	return found
}

// fileRow matches a row of the section's first table: a file, and what happens there.
const fileRow = "(?m)^\\| `(internal/\\S+\\.go)` \\|(.*)"

// A newcomer reads these files first, and should not have to learn how balancers exchange tasks.
func TestPathOfOneCall_ListedFiles_DoNotMentionTheLink(t *testing.T) {
	link := regexp.MustCompile(`(?i)foreign|remote|bidd(er|ing)|handover|\blink\b|(an)?other balancer`)
	for _, row := range pathOfOneCall(t, fileRow) {
		if word := link.FindString(readSource(t, row[1])); word != "" {
			t.Errorf("%s mentions %q: move what concerns the link to a file such as cluster_foreign.go", row[1], word)
		}
	}
}

func TestPathOfOneCall_NamedFunctions_AreInTheirFiles(t *testing.T) {
	want := func(file, function string) {
		declaration := regexp.MustCompile(`(?m)^func \([^)]+\) ` + function + `\(`)
		if !declaration.MatchString(readSource(t, file)) {
			t.Errorf("%s has no method %s: correct docs/internals/architecture.md", file, function)
		}
	}
	quoted := regexp.MustCompile("`(\\w+)`")
	for _, row := range pathOfOneCall(t, fileRow) {
		for _, name := range quoted.FindAllStringSubmatch(row[2], -1) {
			want(row[1], name[1])
		}
	}
	const cell = "\\| `(\\w+)` in `(\\w+\\.go)`[^|]*"
	for _, row := range pathOfOneCall(t, cell+cell) {
		want(path.Join("internal/engine/dispatch", row[2]), row[1])
		want(path.Join("internal/core/balance", row[4]), row[3])
	}
}
