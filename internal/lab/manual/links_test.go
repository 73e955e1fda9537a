package manual

import (
	"bytes"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"unicode"

	"github.com/yuin/goldmark/v2/ast"
	"github.com/yuin/goldmark/v2/extension"
	"github.com/yuin/goldmark/v2/parser"
)

func TestLinks_OfThisTree_Resolve(t *testing.T) {
	for _, fault := range check(t, os.DirFS("../../..")) {
		t.Error(fault)
	}
}

func TestLinks_Broken_AreReported(t *testing.T) {
	tree := fstest.MapFS{}
	for name, content := range map[string]string{
		"README.md": "# Top\n[a](docs/a.md#the---flag-1) [b](#top) [c](deploy) [d](https://example.com/docs/x.md) `[e](code.md)`\n\n" +
			"| x |\n|---|\n| [f](docs/none.md) |\n\n![g](docs/none.png) [h](docs/a.md#comment) [i][far]\n\n[far]: ../out.md\n",
		"docs/a.md": "# The `--flag`\n## The `--flag`\n```\n# comment\n```\n" +
			"[up](../README.md#bottom) [list](list)\n",
		"docs/list/b.md": "Only its directory has a link.\n",
		"deploy/x.yaml":  "# See docs/a.md#the---flag, docs/a.md#gone and (docs/old.md).\n# https://example.com/docs/x.md\n",
		"y.go":           "// docs/was.md\n",
		"x.go":           "// docs/list/b.md: fine\nvar page = \"../docs/moved/a.md\"\n",
	} {
		tree[name] = &fstest.MapFile{Data: []byte(content)}
	}
	want := []string{
		"README.md: ../out.md: no such file",
		"README.md: docs/a.md#comment: no such heading",
		"README.md: docs/none.md: no such file",
		"README.md: docs/none.png: no such file",
		"deploy/x.yaml: docs/a.md#gone: no such heading",
		"deploy/x.yaml: docs/old.md: no such file",
		"docs/a.md: ../README.md#bottom: no such heading",
		"docs/list/b.md: no chain of links leads here from README.md",
		"x.go: docs/moved/a.md: no such file",
		"y.go: docs/was.md: no such file",
	}
	if got := check(t, tree); !slices.Equal(got, want) {
		t.Errorf("got:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// mention matches a path under docs/ in any text, but not inside a URL.
var mention = regexp.MustCompile(`(?:^|[^\w./-])(?:\.\.?/)*(docs/[\w./-]*\w(?:#[\w-]+)?)`)

// check returns the faults of a tree, sorted. It does not follow links to other sites.
func check(t *testing.T, tree fs.FS) (faults []string) {
	files := read(t, tree)
	pages := map[string]page{}
	for name, content := range files {
		if path.Ext(name) == ".md" {
			pages[name] = parse(content)
		}
	}
	// follow checks a link that is relative to dir, and returns its file.
	follow := func(from, dir, link string) string {
		u, err := url.Parse(link)
		if err != nil {
			faults = append(faults, fmt.Sprintf("%s: %v", from, err))
			return ""
		}
		if u.Scheme != "" {
			return ""
		}
		to := from
		if u.Path != "" {
			to = path.Join(dir, u.Path)
		}
		if _, err := fs.Stat(tree, to); err != nil {
			faults = append(faults, fmt.Sprintf("%s: %s: no such file", from, link))
		} else if u.Fragment != "" && !pages[to].anchors[u.Fragment] {
			faults = append(faults, fmt.Sprintf("%s: %s: no such heading", from, link))
		}
		return to
	}
	targets := map[string][]string{}
	for name, content := range files {
		for _, link := range pages[name].links {
			targets[name] = append(targets[name], follow(name, path.Dir(name), link))
		}
		for line := range bytes.Lines(content) {
			if !bytes.Contains(line, []byte("docs/")) {
				continue // the expression is too slow for every line of the tree
			}
			for _, m := range mention.FindAllSubmatch(line, -1) {
				follow(name, ".", string(m[1]))
			}
		}
	}
	unreached := maps.Clone(pages)
	for queue := []string{"README.md"}; len(queue) > 0; queue = queue[1:] {
		if _, first := unreached[queue[0]]; first {
			delete(unreached, queue[0])
			queue = append(queue, targets[queue[0]]...)
		}
	}
	for name := range unreached {
		faults = append(faults, name+": no chain of links leads here from README.md")
	}
	slices.Sort(faults)
	return slices.Compact(faults)
}

// ignored are the directories that builds, tools and running programs leave in a tree.
var ignored = []string{"bin", "build", "dist", "node_modules", "reparto-data", "reparto-blobs", "venv", "__pycache__"}

// read returns the text files of a tree, except this one with its broken examples.
func read(t *testing.T, tree fs.FS) map[string][]byte {
	files := map[string][]byte{}
	err := fs.WalkDir(tree, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		hidden := strings.HasPrefix(d.Name(), ".") && name != "." && name != ".ci"
		if d.IsDir() && (hidden || slices.Contains(ignored, d.Name())) {
			return fs.SkipDir
		}
		if hidden || !d.Type().IsRegular() || name == "internal/lab/manual/links_test.go" {
			return nil
		}
		content, err := fs.ReadFile(tree, name)
		if bytes.IndexByte(content, 0) < 0 {
			files[name] = content
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// page is what a Markdown file refers to, and what others can refer to in it.
type page struct {
	links   []string
	anchors map[string]bool
}

func parse(source []byte) page {
	p := page{anchors: map[string]bool{}}
	var visit func(ast.Node)
	visit = func(n ast.Node) {
		switch n := n.(type) {
		case *ast.Link:
			p.links = append(p.links, n.Destination.Value(source))
		case *ast.Image:
			p.links = append(p.links, n.Destination.Value(source))
		case *ast.Heading:
			base := anchor(n, source)
			unique := base
			for i := 1; p.anchors[unique]; i++ {
				unique = fmt.Sprint(base, "-", i)
			}
			p.anchors[unique] = true
		}
		for c := n.FirstChild(); c != nil; c = c.NextSibling() {
			visit(c)
		}
	}
	visit(parser.New(parser.WithExtensions(extension.NewTableParser())).Parse(source))
	return p
}

// anchor returns the name that GitHub gives a heading: its text in lower case, without
// punctuation, and with a hyphen for each space.
func anchor(n ast.Node, source []byte) (name string) {
	inAnchor := func(r rune) rune {
		switch {
		case r == ' ':
			return '-'
		case r == '-' || r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r):
			return unicode.ToLower(r)
		}
		return -1
	}
	switch n := n.(type) {
	case *ast.Text:
		return strings.Map(inAnchor, n.Value.Value(source))
	case *ast.CodeSpan:
		return strings.Map(inAnchor, n.Value.Value(source))
	}
	for c := n.FirstChild(); c != nil; c = c.NextSibling() {
		name += anchor(c, source)
	}
	return name
}
