// Module gives the module another path, so that programs of yours can import the
// SDK from wherever your team keeps its modules:
//
//	internal/lab/run module example.com/you/reparto
//
// It changes go.mod, imports, go_package in proto/ and gen/, and the scripts that name
// packages. A second run with another path works
// too. The change is yours to commit; merges from a checkout with the former path
// stay possible if you run it again after them.
package main

import (
	"bytes"
	"errors"
	"fmt"
	"go/format"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"golang.org/x/mod/modfile"
	"golang.org/x/mod/module"
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: internal/lab/run module PATH    (for example example.com/you/reparto)")
		os.Exit(2)
	}
	if err := run(".", os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, "module:", err)
		os.Exit(1)
	}
}

func run(root, path string) error {
	if err := module.CheckPath(path); err != nil {
		return err
	}
	n, err := rename(root, path)
	if err != nil {
		return err
	}
	fmt.Printf("%d files changed; the module is %s\n", n, path)
	return nil
}

// rename writes path into every file below root that names the module or one of
// its packages, and returns how many files that were.
func rename(root, path string) (changed int, err error) {
	data, err := os.ReadFile(filepath.Join(root, "go.mod"))
	if err != nil {
		return 0, fmt.Errorf("find the module: %w", err)
	}
	old := modfile.ModulePath(data)
	if old == "" {
		return 0, errors.New("go.mod has no module line")
	}
	r := newRenamer(old, path)
	err = filepath.WalkDir(root, func(p string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (d.Name() == ".git" || d.Name() == "node_modules"):
			return filepath.SkipDir
		case !d.Type().IsRegular(), strings.HasSuffix(p, "_pb2.py"): // Python ignores the go_package in its descriptors
			return nil
		}
		before, err := os.ReadFile(p)
		if err != nil || bytes.IndexByte(before, 0) >= 0 {
			return err
		}
		after, err := r.file(d.Name(), before)
		if err != nil {
			return fmt.Errorf("%s: %w", p, err)
		}
		if bytes.Equal(before, after) {
			return nil
		}
		changed++
		return os.WriteFile(p, after, 0) // the file exists and keeps its mode
	})
	return changed, err
}

type renamer struct {
	packages, root, mod *regexp.Regexp
	path                string
}

func newRenamer(old, path string) *renamer {
	quoted := regexp.QuoteMeta(old)
	return &renamer{
		// A package path is preceded by nothing that could make it part of a longer path.
		packages: regexp.MustCompile(`(^|[^\w./-])` + quoted + `/(client|cmd|gen|internal|repartotest|typed|worker)\b`),
		// An import of the root package has a line of its own.
		root: regexp.MustCompile(`(?m)^(\t|import )"` + quoted + `"$`),
		// The lines of a go.mod: module, require, and replace of modules within the tree.
		mod:  regexp.MustCompile(`(?m)^(module |\t|require |replace )` + quoted + `( |/|$)`),
		path: strings.ReplaceAll(path, "$", "$$"),
	}
}

// file returns what the file of that name must say from now on.
func (r *renamer) file(name string, data []byte) ([]byte, error) {
	if name == "go.mod" {
		return r.mod.ReplaceAll(data, []byte("${1}"+r.path+"${2}")), nil
	}
	if !strings.HasSuffix(name, ".go") {
		return r.text(data), nil
	}
	after, err := r.goSource(data)
	if err != nil || bytes.Equal(data, after) {
		return after, err
	}
	return format.Source(after) // imports are sorted by their paths
}

// text returns data with the new path in each name of a package.
func (r *renamer) text(data []byte) []byte {
	data = r.root.ReplaceAll(data, []byte(`${1}"`+r.path+`"`))
	return r.packages.ReplaceAll(data, []byte("${1}"+r.path+"/${2}"))
}
