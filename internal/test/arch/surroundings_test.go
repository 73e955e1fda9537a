package arch

import (
	"go/build"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	_ "reparto/internal/test/testkit/surroundings" // the same on every machine
)

// Without that package, tests inherit the user's variables, home directory, umask and ignored signals.
func TestTests_EachPackageOfEachModule_ImportsTheSurroundings(t *testing.T) {
	err := filepath.WalkDir(root, func(dir string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() {
			return err
		}
		hidden := strings.HasPrefix(entry.Name(), ".") && dir != root
		if hidden || entry.Name() == "testdata" || entry.Name() == "node_modules" {
			return filepath.SkipDir
		}
		rel, err := filepath.Rel(root, dir)
		if err != nil || matches(filepath.ToSlash(rel), withoutSurroundings) {
			return err
		}
		if system := systemWithoutSurroundings(t, dir); system != "" {
			t.Errorf("on %s, the tests of %s run in the user's surroundings: import %s, or _ %q",
				system, rel, testkitPath, surroundingsPath)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

var (
	testkitPath      = module + "/internal/test/testkit"
	surroundingsPath = testkitPath + "/surroundings"
)

var withoutSurroundings = []string{
	"internal/test/testkit/surroundings", // the package itself
	"internal/test/testkit/systempath",   // that package imports it
	"internal/store/file/swiss",          // applications copy this module, so it imports nothing of ours
}

// systemWithoutSurroundings returns a system on which a directory has tests that lack the import; empty if none has.
func systemWithoutSurroundings(t *testing.T, dir string) string {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	if !slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return strings.HasSuffix(e.Name(), "_test.go") }) {
		return ""
	}
	for _, system := range []string{"linux", "darwin", "windows"} {
		target := build.Default
		target.GOOS = system
		p, _ := target.ImportDir(dir, 0) // it fails if no file is for this system; the compiler reports other errors
		imports := slices.Concat(p.Imports, p.TestImports, p.XTestImports)
		hasTests := len(p.TestGoFiles)+len(p.XTestGoFiles) > 0
		if hasTests && !slices.Contains(imports, testkitPath) && !slices.Contains(imports, surroundingsPath) {
			return system
		}
	}
	return ""
}
