package main

import (
	"go/ast"
	"go/doc"
	"go/types"
	"regexp"
	"slices"
	"strings"
)

// An api knows which exported types programs pass to the SDK, and which they get from it. Its keys are qualified names,
// such as "client.Task".
type api struct {
	types            map[string]*doc.Type
	passed, returned map[string]bool
}

func newAPI(packages []*doc.Package) api {
	a := api{types: map[string]*doc.Type{}, passed: map[string]bool{}, returned: map[string]bool{}}
	for _, p := range packages {
		for _, t := range p.Types {
			a.types[p.Name+"."+t.Name] = t
		}
	}
	for _, p := range packages {
		for _, f := range functionsOf(p) {
			signature := *f.Decl.Type
			if takesError(f) { // its arguments are the results of another call
				signature.Params = &ast.FieldList{}
			}
			a.follow(p.Name, &signature, false)
			if f.Name == "Error" && f.Decl.Recv != nil { // the SDK returns this type as an error
				a.follow(p.Name, f.Decl.Recv, false)
			}
		}
	}
	return a
}

// follow marks the types that node names, and the types inside those, as passed or as returned. The parameters of a
// function travel in the opposite direction.
func (a api) follow(pkg string, node ast.Node, isPassed bool) {
	ast.Inspect(node, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.FuncType:
			a.follow(pkg, node.Params, !isPassed)
			if node.Results != nil {
				a.follow(pkg, node.Results, isPassed)
			}
		case *ast.Field:
			a.follow(pkg, node.Type, isPassed)
		case *ast.Ident, *ast.SelectorExpr:
			a.mark(qualified(pkg, node.(ast.Expr)), isPassed)
		default:
			return true
		}
		return false
	})
}

func (a api) mark(name string, isPassed bool) {
	marked, t := a.returned, a.types[name]
	if isPassed {
		marked = a.passed
	}
	if t == nil || marked[name] {
		return
	}
	definition := specOf(t).Type
	if s, ok := definition.(*ast.StructType); ok && s.Incomplete && isPassed {
		return // it has unexported fields, so a program only passes back what it has got
	}
	marked[name] = true
	pkg, _, _ := strings.Cut(name, ".")
	a.follow(pkg, definition, isPassed)
}

// hasOptions reports whether programs choose the values of a type: they pass it, or nothing in the SDK makes it. The
// type must be a struct with exported fields, have constants, or be an alias of such a type.
func (a api) hasOptions(name string) bool {
	t := a.types[name]
	if t == nil {
		return false
	}
	pkg, _, _ := strings.Cut(name, ".")
	if a.hasOptions(qualified(pkg, specOf(t).Type)) {
		return true
	}
	isChosen := a.passed[name] || !a.returned[name]
	return isChosen && len(fieldsOf(t))+len(t.Consts) > 0
}

var optionType = regexp.MustCompile(`^\w*Option$`)

// isOption reports whether a function is an option, such as client.WithToken or worker.WithWaitTimeout.
func isOption(f *doc.Func) bool {
	results := f.Decl.Type.Results
	returnsOption := results != nil && optionType.MatchString(types.ExprString(results.List[0].Type))
	return f.Recv == "" && (returnsOption || strings.HasPrefix(f.Name, "With"))
}

func takesError(f *doc.Func) bool {
	return slices.ContainsFunc(f.Decl.Type.Params.List, func(p *ast.Field) bool {
		return types.ExprString(p.Type) == "error"
	})
}

func functionsOf(p *doc.Package) []*doc.Func {
	functions := p.Funcs
	for _, t := range p.Types {
		functions = slices.Concat(functions, t.Funcs, t.Methods)
	}
	return functions
}

func specOf(t *doc.Type) *ast.TypeSpec { return t.Decl.Specs[0].(*ast.TypeSpec) }

func fieldsOf(t *doc.Type) []*ast.Field {
	if s, ok := specOf(t).Type.(*ast.StructType); ok {
		return s.Fields.List
	}
	return nil
}

func qualified(pkg string, name ast.Expr) string {
	if ident, ok := name.(*ast.Ident); ok {
		return pkg + "." + ident.Name
	}
	return types.ExprString(name)
}
