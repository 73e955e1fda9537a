package main

import (
	"fmt"
	"go/ast"
	"go/doc"
	"go/doc/comment"
	"go/types"
	"regexp"
	"slices"
	"strings"
)

// A page collects Markdown, and an error for each option without a description.
type page struct {
	api         api
	text        strings.Builder
	undescribed []error
}

// An item of a list has the options that share a description.
type item struct {
	labels []string
	doc    string
}

var word = regexp.MustCompile(`\w+(\.\w+)?`)

func (p *page) writeOptions(pkg *doc.Package) {
	var functions []item
	for _, f := range functionsOf(pkg) {
		if isOption(f) {
			signature := strings.TrimPrefix(types.ExprString(&ast.FuncType{Params: f.Decl.Type.Params}), "func")
			functions = append(functions, item{[]string{"**`" + f.Name + signature + "`**"}, f.Doc})
		}
	}
	if len(functions) > 0 {
		p.writeList(pkg.Name+".With…", "", functions)
	}
	for _, t := range pkg.Types {
		name := pkg.Name + "." + t.Name
		if !p.api.hasOptions(name) {
			continue
		}
		introduction := t.Doc
		if target := qualified(pkg.Name, specOf(t).Type); p.api.hasOptions(target) {
			introduction += "\nIt has the fields of " + target + ".\n"
		}
		for _, group := range t.Consts {
			introduction += "\n" + group.Doc
		}
		p.writeList(name, introduction, slices.Concat(p.fields(pkg.Name, t), constants(t)))
	}
}

// fields returns the items of a struct. A field needs no comment of its own if the comment before it names it, or if
// the struct's comment names another type of options with that field.
func (p *page) fields(pkg string, t *doc.Type) (items []item) {
	for _, field := range fieldsOf(t) {
		own := field.Doc.Text() + field.Comment.Text()
		for _, name := range field.Names {
			next := item{[]string{label(name.Name, types.ExprString(field.Type))}, own}
			if own == "" {
				next.doc = p.reference(pkg, t, name.Name)
			}
			last := len(items) - 1
			isNamed := last >= 0 && own == "" && slices.Contains(word.FindAllString(items[last].doc, -1), name.Name)
			isSame := last >= 0 && items[last].doc == next.doc
			if isNamed || isSame {
				items[last].labels = append(items[last].labels, next.labels...)
			} else {
				items = append(items, next)
			}
		}
	}
	return items
}

// reference returns a sentence that points to the type which describes a field of t, or "".
func (p *page) reference(pkg string, t *doc.Type, field string) string {
	hasName := func(f *ast.Field) bool {
		return slices.ContainsFunc(f.Names, func(name *ast.Ident) bool { return name.Name == field })
	}
	for _, name := range word.FindAllString(t.Doc, -1) {
		if !strings.Contains(name, ".") {
			name = pkg + "." + name
		}
		other := p.api.types[name]
		if other != t && p.api.hasOptions(name) && slices.ContainsFunc(fieldsOf(other), hasName) {
			return "As in " + name + "."
		}
	}
	return ""
}

// constants returns the values of a type. One without a comment is described by its value.
func constants(t *doc.Type) (items []item) {
	for _, group := range t.Consts {
		for _, spec := range group.Decl.Specs {
			value := spec.(*ast.ValueSpec)
			text := value.Doc.Text() + value.Comment.Text()
			if text == "" && len(value.Values) > 0 {
				text = "The value " + types.ExprString(value.Values[0]) + "."
			}
			if name := value.Names[0]; name.IsExported() {
				items = append(items, item{[]string{"**`" + name.Name + "`**"}, text})
			}
		}
	}
	return items
}

func label(name, kind string) string { return "**`" + name + "`** `" + kind + "`" }

func (p *page) writeList(heading, introduction string, items []item) {
	fmt.Fprintf(&p.text, "\n## %s\n", heading)
	if introduction != "" {
		fmt.Fprintf(&p.text, "\n%s\n", markdown(introduction))
	}
	if len(items) > 0 {
		p.text.WriteString("\n")
	}
	for _, each := range items {
		labels := strings.Join(each.labels, ", ")
		if each.doc == "" {
			err := fmt.Errorf("%s: %s has no description: write its doc comment", heading, labels)
			p.undescribed = append(p.undescribed, err)
		}
		indented := strings.ReplaceAll(markdown(each.doc), "\n", "\n  ")
		fmt.Fprintf(&p.text, "- %s: %s\n", labels, strings.ReplaceAll(indented, "\n  \n", "\n\n"))
	}
}

// writeTopics writes each doc comment from its first heading on.
func (p *page) writeTopics(pkg *doc.Package) {
	comments := []string{pkg.Doc}
	for _, f := range functionsOf(pkg) {
		comments = append(comments, f.Doc)
	}
	for _, t := range pkg.Types {
		if !p.api.hasOptions(pkg.Name + "." + t.Name) { // otherwise its whole comment is on the page
			comments = append(comments, t.Doc)
		}
	}
	for _, text := range comments {
		if _, topics, ok := strings.Cut(text, "\n\n# "); ok {
			fmt.Fprintf(&p.text, "\n%s\n", markdown("# "+topics))
		}
	}
}

// bracket stands for "[" while a comment is parsed.
const bracket = "⟦"

func markdown(text string) string {
	printer := comment.Printer{HeadingLevel: 2, HeadingID: func(*comment.Heading) string { return "" }}
	var blocks []string
	// The parser would take a pattern such as [A-Za-z0-9._/-] for a link to a package.
	for _, block := range new(comment.Parser).Parse(strings.ReplaceAll(text, "[", bracket)).Content {
		printed := string(printer.Markdown(&comment.Doc{Content: []comment.Block{block}}))
		printed = strings.ReplaceAll(printed, bracket, `\[`)
		if code, ok := block.(*comment.Code); ok { // the printer would indent it, which a list can't nest
			printed = "```go\n" + strings.ReplaceAll(code.Text, bracket, "[") + "```"
		}
		blocks = append(blocks, strings.TrimSpace(strings.ReplaceAll(printed, "\n  - ", "\n- ")))
	}
	return strings.Join(blocks, "\n\n")
}
