package arch

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const (
	maxPackageLines = 3000
	maxFields       = 25
	exceptionsFile  = "testdata/oversized.txt"
)

// TestSizes_PackagesAndStructs_AreWithinTheLimits finds packages and structs that
// probably have several responsibilities.
func TestSizes_PackagesAndStructs_AreWithinTheLimits(t *testing.T) {
	text, err := os.ReadFile(exceptionsFile)
	if err != nil {
		t.Fatal(err)
	}
	found := oversized(t)
	for _, name := range names(string(text)) {
		if found[name] == "" {
			t.Errorf("%s is within the limits; remove it from %s", name, exceptionsFile)
		}
		delete(found, name)
	}
	for name, size := range found {
		t.Errorf("%s has %s; split it", name, size)
	}
}

func TestSizes_Exceptions_OnlyShrink(t *testing.T) {
	versions, err := exec.CommandContext(t.Context(), "git", "log", "--format=%H", "--", exceptionsFile).Output()
	if err != nil || len(versions) == 0 {
		t.Skipf("SKIPPED: git has no history of %s here: %v", exceptionsFile, err)
	}
	today, err := os.ReadFile(exceptionsFile)
	if err != nil {
		t.Fatal(err)
	}
	for commit := range strings.FieldsSeq(string(versions)) {
		then, err := exec.CommandContext(t.Context(), "git", "show", commit+":./"+exceptionsFile).Output()
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range names(string(today)) {
			if !slices.Contains(names(string(then)), name) {
				t.Errorf("%s was no exception in %.8s, and the list takes no new one; split it", name, commit)
			}
		}
	}
}

// names returns the first word of each line that is not a comment.
func names(list string) (all []string) {
	for line := range strings.Lines(list) {
		if words := strings.Fields(line); len(words) > 0 && !strings.HasPrefix(line, "#") {
			all = append(all, words[0])
		}
	}
	return all
}

// oversized returns the size of each package (DIRECTORY) and struct (DIRECTORY.NAME) above its limit.
// Generated files don't count.
func oversized(t *testing.T) map[string]string {
	t.Helper()
	found, lines := map[string]string{}, map[string]int{}
	for file := range sources(t) {
		set, dir := token.NewFileSet(), path.Dir(file)
		f, err := parser.ParseFile(set, filepath.Join(root, filepath.FromSlash(file)), nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		if ast.IsGenerated(f) {
			continue
		}
		if lines[dir] += set.File(f.Pos()).LineCount(); lines[dir] > maxPackageLines {
			found[dir] = fmt.Sprintf("%d lines, more than %d", lines[dir], maxPackageLines)
		}
		ast.Inspect(f, func(n ast.Node) bool {
			if name, fields := structOf(n); fields > maxFields {
				found[dir+"."+name] = fmt.Sprintf("%d fields, more than %d", fields, maxFields)
			}
			return true
		})
	}
	return found
}

// structOf returns the name and the number of fields of the struct that n declares, if any.
// Options and results of listings don't count: people read them one field at a time.
func structOf(n ast.Node) (name string, fields int) {
	named, ok := n.(*ast.TypeSpec)
	if !ok {
		return "", 0
	}
	s, ok := named.Type.(*ast.StructType)
	if name = named.Name.Name; !ok || strings.HasSuffix(name, "Options") || strings.HasSuffix(name, "Info") {
		return "", 0
	}
	return name, s.Fields.NumFields()
}
