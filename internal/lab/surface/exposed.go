package main

import (
	"context"
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
)

// exposedTypes returns "PACKAGE TYPE" for each internal type that the given public packages expose, for example through
// an alias. source is the module's directory. Such types need their own compatibility check, since apidiff compares
// only their names.
func exposedTypes(ctx context.Context, source string, packages []string) ([]string, error) {
	compiled := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) {
		list := exec.CommandContext(ctx, "go", "list", "-export", "-f", "{{.Export}}", path)
		list.Dir, list.Stderr = source, os.Stderr
		file, err := list.Output()
		if err != nil {
			return nil, err
		}
		return os.Open(strings.TrimSpace(string(file)))
	})
	module, _, _ := strings.Cut(packages[0], "/")
	r := reach{module: module, types: map[*types.TypeName]bool{}}
	for _, path := range packages {
		p, err := compiled.Import(path)
		if err != nil {
			return nil, fmt.Errorf("import %s: %w", path, err)
		}
		for _, name := range p.Scope().Names() {
			r.addIfExported(p.Scope().Lookup(name))
		}
	}
	var lines []string
	for name := range r.types {
		if path := name.Pkg().Path(); strings.Contains(path+"/", "/internal/") {
			lines = append(lines, path+" "+name.Name())
		}
	}
	slices.Sort(lines)
	return lines, nil
}

// reach collects the types of a module that can be reached from its exported names.
type reach struct {
	module string
	types  map[*types.TypeName]bool
}

func (r reach) addIfExported(o types.Object) {
	if o.Exported() {
		r.add(o.Type())
	}
}

func (r reach) add(t types.Type) {
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		r.addNamed(t)
	case *types.Struct:
		for field := range t.Fields() {
			if field.Exported() || field.Embedded() {
				r.add(field.Type())
			}
		}
	case *types.Interface:
		for method := range t.Methods() {
			r.addIfExported(method)
		}
	case *types.Signature:
		r.add(t.Params())
		r.add(t.Results())
	case *types.Tuple:
		for v := range t.Variables() {
			r.add(v.Type())
		}
	case *types.Map:
		r.add(t.Key())
		r.add(t.Elem())
	case interface{ Elem() types.Type }: // a pointer, a slice, an array or a channel
		r.add(t.Elem())
	}
}

func (r reach) addNamed(t *types.Named) {
	for argument := range t.TypeArgs().Types() {
		r.add(argument)
	}
	name := t.Obj()
	inModule := name.Pkg() != nil && strings.HasPrefix(name.Pkg().Path()+"/", r.module+"/")
	if !inModule || r.types[name] {
		return
	}
	r.types[name] = true
	r.add(t.Underlying())
	for method := range t.Methods() {
		r.addIfExported(method)
	}
}
