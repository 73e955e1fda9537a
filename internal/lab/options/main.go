// Options prints the generated part of docs/reference/go.md: the options of the Go SDK, and the sections of its doc
// comments that have a heading. The scripts beside it do the same for Python and TypeScript; see .ci/options.
//
//	options DIRECTORY...    # those of the SDK's public packages
//
// It fails if an option has no description.
package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"strings"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(directories []string) error {
	var packages []*doc.Package
	for _, directory := range directories {
		p, err := load(directory)
		if err != nil {
			return err
		}
		packages = append(packages, p)
	}
	out := page{api: newAPI(packages)}
	for _, p := range packages {
		out.writeOptions(p)
	}
	for _, p := range packages {
		out.writeTopics(p)
	}
	fmt.Print(out.text.String())
	return errors.Join(out.undescribed...)
}

// load returns the exported declarations of a package.
func load(directory string) (*doc.Package, error) {
	names, err := filepath.Glob(filepath.Join(directory, "*.go"))
	if err != nil {
		return nil, err
	}
	fset := token.NewFileSet()
	var files []*ast.File
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(fset, name, nil, parser.ParseComments)
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	return doc.NewFromFiles(fset, files, directory)
}
