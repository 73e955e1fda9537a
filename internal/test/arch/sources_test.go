package arch

import (
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/mod/modfile"
)

var root = filepath.Join("..", "..", "..")

// module is the module's path.
var module = func() string {
	data, err := os.ReadFile(filepath.Join(root, "go.mod"))
	if err != nil {
		panic(err)
	}
	return modfile.ModulePath(data)
}()

// matches reports whether p matches one of the patterns: a path, or a subtree with
// "/...", which includes its root. "..." matches everything.
func matches(p string, patterns []string) bool {
	for _, pattern := range patterns {
		top, subtree := strings.CutSuffix(pattern, "...")
		top = strings.TrimSuffix(top, "/")
		if p == top || subtree && (top == "" || strings.HasPrefix(p, top+"/")) {
			return true
		}
	}
	return false
}

// sources returns the non-test Go files of the module with their imports.
func sources(t *testing.T) map[string][]string {
	t.Helper()
	files := map[string][]string{}
	err := filepath.WalkDir(root, func(p string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && (d.Name() == "testdata" || strings.HasPrefix(d.Name(), ".") && p != root) {
			return filepath.SkipDir
		}
		if _, err := os.Stat(filepath.Join(p, "go.mod")); err == nil && d.IsDir() && p != root {
			return filepath.SkipDir // a separate module
		}
		if !strings.HasSuffix(p, ".go") || strings.HasSuffix(p, "_test.go") {
			return nil
		}
		f, err := parser.ParseFile(token.NewFileSet(), p, nil, parser.ImportsOnly)
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(root, p)
		if err != nil {
			return err
		}
		imports := []string{}
		for _, spec := range f.Imports {
			name, err := strconv.Unquote(spec.Path.Value)
			if err != nil {
				return err
			}
			imports = append(imports, name)
		}
		files[filepath.ToSlash(rel)] = imports
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}
