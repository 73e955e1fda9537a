// Package pagetest keeps the generated parts of the manual current. Only tests import it.
//
// A page has such a part between two marks, on lines of their own:
//
//	<!-- keys:worker -->
//	<!-- /keys -->
//
// A test generates the text, and passes it to Compare. "make appendix" runs these tests with -rewrite.
package pagetest

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

var rewrite = flag.Bool("rewrite", false, "write the generated parts of the manual")

// T has the methods of *testing.T that this package uses.
type T interface {
	Helper()
	Fatal(args ...any)
	Fatalf(format string, args ...any)
}

// Read returns the text of a page. Its path begins at the root of the module.
func Read(t T, page string) string {
	t.Helper()
	raw, err := os.ReadFile(locate(t, page))
	if err != nil {
		t.Fatal(err)
	}
	return string(raw)
}

// Compare fails unless a page has the text between its marks. With -rewrite it writes the text there instead. The
// closing mark lacks the part of mark that begins with a colon.
func Compare(t T, page, mark, text string) {
	t.Helper()
	kind, _, _ := strings.Cut(mark, ":")
	opening, closing := "<!-- "+mark+" -->\n", "<!-- /"+kind+" -->"
	before, rest, found := strings.Cut(Read(t, page), opening)
	was, after, closed := strings.Cut(rest, closing)
	if !found || !closed {
		t.Fatalf("%s has no %s … %s", page, strings.TrimSpace(opening), closing)
	}
	switch {
	case was == text:
	case *rewrite:
		if err := os.WriteFile(locate(t, page), []byte(before+opening+text+closing+after), 0o644); err != nil {
			t.Fatal(err)
		}
	default:
		t.Fatalf("%s is stale after %s; write it anew with: make appendix", page, strings.TrimSpace(opening))
	}
}

func locate(t T, page string) string {
	t.Helper()
	goMod, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Join(filepath.Dir(string(goMod)), filepath.FromSlash(page))
}
