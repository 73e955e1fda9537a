package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"path/filepath"
	"strings"
	"testing"
)

const (
	maxPackageLines = 3000
	maxFields       = 25
	// reason begins the paragraph of a comment that explains why a package or struct
	// exceeds the limit.
	reason = "Large because "
)

// TestSizes_LargePackagesAndStructs_HaveAReason finds packages and structs that
// probably have several responsibilities.
func TestSizes_LargePackagesAndStructs_HaveAReason(t *testing.T) {
	lines, excused := map[string]int{}, map[string]bool{}
	for file := range sources(t) {
		dir := path.Dir(file)
		if strings.HasPrefix(dir, "gen/") {
			continue
		}
		set := token.NewFileSet()
		f, err := parser.ParseFile(set, filepath.Join("..", "..", "..", filepath.FromSlash(file)), nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		lines[dir] += set.File(f.Pos()).LineCount()
		excused[dir] = excused[dir] || strings.Contains(f.Doc.Text(), reason)
		for _, d := range f.Decls {
			checkFields(t, file, d)
		}
	}
	for dir, n := range lines {
		if n > maxPackageLines && !excused[dir] {
			t.Errorf("%s has %d lines; split it, or say in its package comment why it is %q", dir, n, reason+"…")
		}
	}
}

func checkFields(t *testing.T, file string, d ast.Decl) {
	t.Helper()
	g, ok := d.(*ast.GenDecl)
	if !ok {
		return
	}
	for _, spec := range g.Specs {
		named, ok := spec.(*ast.TypeSpec)
		if !ok {
			continue
		}
		s, ok := named.Type.(*ast.StructType)
		// Options and results of listings are exempt: people read them one field at a
		// time.
		if !ok || strings.HasSuffix(named.Name.Name, "Options") || strings.HasSuffix(named.Name.Name, "Info") {
			continue
		}
		if n := s.Fields.NumFields(); n > maxFields && !strings.Contains(g.Doc.Text()+named.Doc.Text(), reason) {
			t.Errorf("%s: %s has %d fields; group them, or say in its comment why it is %q", file, named.Name.Name, n, reason+"…")
		}
	}
}
