package arch

import (
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	// pythonImport matches "from .a.b import c" and "from . import a, b", also inside functions.
	pythonImport     = regexp.MustCompile(`(?m)^\s*from (\.+)([\w.]*) import (\([^)]*\)|.*)`)
	typeScriptImport = regexp.MustCompile(`(?:from |import\(?\s?)"(\.[^"]*)\.[jt]s"`)
)

// TestSDKs_Files_ImportNoCircle does for Python and TypeScript what Go's compiler does for packages.
// Imports of types count too.
func TestSDKs_Files_ImportNoCircle(t *testing.T) {
	for _, dir := range []string{"sdk/python/reparto", "sdk/typescript/src"} {
		imports := modulesIn(t, dir)
		if n := len(slices.Concat(slices.Collect(maps.Values(imports))...)); n < len(imports) || n == 0 {
			t.Errorf("%s: only %d imports are recognised in %d files", dir, n, len(imports))
		}
		done := map[string]bool{}
		var visit func(trail []string, name string)
		visit = func(trail []string, name string) {
			if i := slices.Index(trail, name); i >= 0 {
				t.Errorf("these import each other: %s", strings.Join(trail[i:], ", "))
			}
			if done[name] {
				return
			}
			done[name] = true
			for _, imported := range imports[name] {
				visit(append(trail, name), imported)
			}
		}
		for _, name := range slices.Sorted(maps.Keys(imports)) {
			visit(nil, name)
		}
	}
}

// modulesIn returns the relative imports of each file below dir. Names have no extension.
func modulesIn(t *testing.T, dir string) map[string][]string {
	t.Helper()
	files, imports := os.DirFS(root), map[string][]string{}
	err := fs.WalkDir(files, dir, func(file string, _ fs.DirEntry, err error) error {
		ext := path.Ext(file)
		if err != nil || ext != ".py" && ext != ".ts" {
			return err
		}
		text, err := fs.ReadFile(files, file)
		var all []string
		for _, m := range typeScriptImport.FindAllStringSubmatch(string(text), -1) {
			all = append(all, path.Join(path.Dir(file), m[1]))
		}
		for _, m := range pythonImport.FindAllStringSubmatch(string(text), -1) {
			from := path.Join(path.Dir(file), strings.Repeat("../", len(m[1])-1), strings.ReplaceAll(m[2], ".", "/"))
			all = append(all, from)
			for _, name := range strings.FieldsFunc(m[3], func(r rune) bool { return strings.ContainsRune("(), \n", r) }) {
				all = append(all, path.Join(from, name))
			}
		}
		imports[strings.TrimSuffix(file, ext)] = all
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return imports
}
