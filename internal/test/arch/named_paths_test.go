package arch

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// The pages for contributors may name only paths that exist. The rule:
//
//   - A path is a word in a code span or block that has a slash, or the extension of a source file.
//   - It exists if the path of some file or directory ends with it, as internal/store/file/gate.go ends with
//     store/file/gate.go and with gate.go. A glob needs one match, and each alternative in braces needs its own.
//   - A path that begins with "./" must be whole: from the root, or from the directory after -C on its line.
//     A leading "../" is ignored.
//   - Absolute paths, the rows of the SDKs' exam and the words in notPaths are excused.
//
// The tests of the manual check the targets of links.

// notPaths are the words that look like paths of this tree, by what they are.
var notPaths = map[string][]string{
	"packages of Go":           {"crypto/rand", "database/sql", "math/rand", "testing/cryptotest", "testing/synctest"},
	"made by a build":          {"dist/cjs/vendor", "dist/vendor", "internal/lab/site/dist"},
	"made by a failing test":   {"failures/"},
	"names in a blob store":    {"marks/TAG/NUMBER-RANDOM", "marks/TAG/retired"},
	"patterns of names":        {"KEY/PRIORITY", "SIGNAL/ID", "testdata/PAGE.txt", "testdata/ANCHOR.txt"},
	"patterns of go test -run": {"TestGuides//retries", "TestGuides/python"},
	"names in code":            {"application/proto", "grpc.health.v1.Health/Check", "response.json"},
}

func TestNamedPaths_PagesForContributors_Exist(t *testing.T) {
	excuses := slices.Concat(slices.Collect(maps.Values(notPaths))...)
	faults, checked, excused := checkNamedPaths(t, os.DirFS(root), excuses)
	for _, fault := range faults {
		t.Error(fault)
	}
	t.Logf("%d paths are checked, and %d excused", checked, excused)
	if checked <= excused {
		t.Error("most paths are excused")
	}
}

func TestNamedPaths_Missing_AreReported(t *testing.T) {
	tree := fstest.MapFS{}
	for name, content := range map[string]string{
		"internal/core/a.go":          "",
		"internal/core/a_test.go":     "",
		"internal/lab/e2e/b_test.go":  "",
		"sdk/node_modules/foreign.ts": "",
		examPage:                      "| `drain/by-worker` | must |\n",
		"CONTRIBUTING.md": "`internal/core/a.go`, `core/`, `a_test.go`, `core/{a,a_test}.go`, `e2e/*_test.go`\n" +
			"`../core/a.go`, `task.ID`, `/tmp/x`, `net/http`, `drain/*`, and/or prose.go\n" +
			"`internal/core/gone.go`, `gone_test.go`, `ore/a.go`, `foreign.ts`\n" +
			"`core/{a,b}.go`, `core/*.py`, `drain/gone`\n",
		"docs/internals/decisions/README.md": "```\n" +
			"go test ./... ./internal/core/... && go test -C internal/lab ./e2e\n" +
			"go test ./e2e --out=core/gone.txt\n" +
			"go test -C internal/lab ./internal/core\n" +
			"```\nSee `lab/gone`, and/or prose.go.\n",
	} {
		tree[name] = &fstest.MapFile{Data: []byte(content)}
	}
	want := []string{
		"CONTRIBUTING.md:3: internal/core/gone.go",
		"CONTRIBUTING.md:3: gone_test.go",
		"CONTRIBUTING.md:3: ore/a.go",
		"CONTRIBUTING.md:3: foreign.ts",
		"CONTRIBUTING.md:4: core/b.go",
		"CONTRIBUTING.md:4: core/*.py",
		"CONTRIBUTING.md:4: drain/gone",
		"docs/internals/decisions/README.md:3: ./e2e",
		"docs/internals/decisions/README.md:3: core/gone.txt",
		"docs/internals/decisions/README.md:4: ./internal/lab/internal/core",
		"docs/internals/decisions/README.md:6: lab/gone",
	}
	for i := range want {
		want[i] += noSuchPath
	}
	want = append(want, "math/rand"+unusedExcuse)
	got, _, _ := checkNamedPaths(t, tree, []string{"net/http", "math/rand"})
	if !slices.Equal(got, want) {
		t.Errorf("got:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

const (
	// examPage is generated from the SDKs' exam. Its rows have names such as drain/by-worker.
	examPage = "docs/internals/conformance.md"

	noSuchPath   = " does not exist: correct the page, or add the word to notPaths"
	unusedExcuse = " is on no page: remove it from notPaths"
)

var (
	examRow   = regexp.MustCompile("(?m)^\\| `(\\S+)` \\| (?:must|may)\\b")
	codeSpan  = regexp.MustCompile("`[^`]+`")
	codeWord  = regexp.MustCompile("[^\\s`'\"()\\[\\]=;|]+")
	pathChars = regexp.MustCompile(`^[\w./*{][\w./*{},-]*$`)
	extension = regexp.MustCompile(`[\w*]\.(go|mod|py|ts|mjs|js|sh|sed|proto|binpb|sql|html|md|txt|json|ya?ml|toml)$`)
	braces    = regexp.MustCompile(`^(.*?)\{([^{}]*)\}(.*)$`)
)

// checkNamedPaths applies the rule to a tree. It also reports the excuses that no page needs.
func checkNamedPaths(t *testing.T, tree fs.FS, excuses []string) (faults []string, checked, excused int) {
	t.Helper()
	read := func(name string) string {
		content, err := fs.ReadFile(tree, name)
		if err != nil {
			t.Fatal(err)
		}
		return string(content)
	}
	ends, pages := pathEnds(t, tree)
	rows, used := nameSet{}, nameSet{}
	for _, row := range examRow.FindAllStringSubmatch(read(examPage), -1) {
		rows[row[1]] = true
	}
	for _, page := range pages {
		for _, p := range namedPaths(read(page)) {
			used[p.name] = true
			if path.IsAbs(p.name) || slices.Contains(excuses, p.name) || rows.match(p.name) {
				excused++
				continue
			}
			checked++
			if !ends.match(strings.TrimSuffix(strings.TrimSuffix(p.name, "..."), "/")) {
				faults = append(faults, fmt.Sprintf("%s:%d: %s%s", page, p.line, p.name, noSuchPath))
			}
		}
	}
	for _, word := range excuses {
		if !used[word] {
			faults = append(faults, word+unusedExcuse)
		}
	}
	return faults, checked, excused
}

type nameSet map[string]bool

// match reports whether the set has a name, or a match of a glob.
func (s nameSet) match(pattern string) bool {
	if !strings.Contains(pattern, "*") {
		return s[pattern]
	}
	for name := range s {
		if matched, _ := path.Match(pattern, name); matched {
			return true
		}
	}
	return false
}

// pathEnds returns the ends of all paths, such as "./a/b", "a/b" and "b", and the pages for contributors.
func pathEnds(t *testing.T, tree fs.FS) (ends nameSet, pages []string) {
	t.Helper()
	ends = nameSet{}
	err := fs.WalkDir(tree, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && slices.Contains([]string{".git", ".venv", "node_modules"}, d.Name()) {
			return fs.SkipDir
		}
		for end := "./" + name; end != ""; _, end, _ = strings.Cut(end, "/") {
			ends[end] = true
		}
		if path.Ext(name) == ".md" && matches(name, []string{"CONTRIBUTING.md", "docs/internals/..."}) {
			pages = append(pages, name)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return ends, pages
}

type namedPath struct {
	line int
	name string
}

// namedPaths returns the paths in the code spans and blocks of a page.
func namedPaths(page string) (paths []namedPath) {
	inBlock := false
	for i, line := range strings.Split(page, "\n") {
		if strings.HasPrefix(strings.TrimSpace(line), "```") {
			inBlock = !inBlock
			continue
		}
		pieces := []string{line}
		if !inBlock {
			pieces = codeSpan.FindAllString(line, -1)
		}
		for _, code := range pieces {
			for _, name := range pathsInCode(code) {
				paths = append(paths, namedPath{line: i + 1, name: name})
			}
		}
	}
	return paths
}

// pathsInCode returns the paths in a code span, or in one line of a block.
func pathsInCode(code string) (names []string) {
	dir, previous := "./", ""
	for _, word := range codeWord.FindAllString(code, -1) {
		word = strings.TrimRight(word, ",:")
		if rest, whole := strings.CutPrefix(word, "./"); whole {
			word = dir + rest
		}
		for strings.HasPrefix(word, "../") {
			word = word[len("../"):]
		}
		if previous == "-C" {
			dir = "./" + path.Clean(word) + "/"
		}
		previous = word
		for _, name := range expandBraces(word) {
			looksLikePath := strings.Contains(name, "/") || extension.MatchString(name)
			if looksLikePath && pathChars.MatchString(name) {
				names = append(names, name)
			}
		}
	}
	return names
}

// expandBraces returns "a/x" and "a/y" for "a/{x,y}".
func expandBraces(word string) (words []string) {
	parts := braces.FindStringSubmatch(word)
	if parts == nil {
		return []string{word}
	}
	for alternative := range strings.SplitSeq(parts[2], ",") {
		words = append(words, expandBraces(parts[1]+alternative+parts[3])...)
	}
	return words
}
