package parity

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const root = "../../.."

// names is a set of names that ignores case and underscores, in which the languages differ.
type names map[string]bool

func fold(name string) string { return strings.ToLower(strings.ReplaceAll(name, "_", "")) }

func (n names) add(name string)      { n[fold(name)] = true }
func (n names) has(name string) bool { return n[fold(name)] }

// addMatches adds the last word of each comma-separated part of the first group of each match.
func (n names) addMatches(code string, patterns ...*regexp.Regexp) {
	for _, p := range patterns {
		for _, match := range p.FindAllStringSubmatch(code, -1) {
			for part := range strings.SplitSeq(match[1], ",") {
				n.add(strings.TrimSpace(part[strings.LastIndex(part, ".")+1:]))
			}
		}
	}
}

// source is what one file does with the contract.
type source struct {
	calls    names // methods
	messages names // those that it names
	sets     names // fields of any message, and MESSAGE.FIELD where the message is certain
	assigns  names // fields of variables, whose messages another file may name
}

func newSource() source { return source{names{}, names{}, names{}, names{}} }

// sdk says where the source of an SDK is, and how to read it.
type sdk struct {
	name        string
	directories []string
	extension   string
	read        func(t *testing.T, text string) source
	// indirect has the fields that are set without their name, each with a piece of the code that does it.
	indirect map[string]string
}

var sdks = []sdk{
	{"Go", []string{"client", "worker", "internal/wire/convert", "internal/blob/transfer"}, ".go", readGo, nil},
	{"Python", []string{"sdk/python/reparto"}, ".py", readPython, map[string]string{
		"SubmitStreamRequest.tasks": "_VARINT[len(task)] + task",
		"StreamTask.payload":        "_VARINT[len(payload)], payload))",
	}},
	{"TypeScript", []string{"sdk/typescript/src"}, ".ts", readTypeScript, map[string]string{
		"PrepareUploadRequest.function": "task: { function: string;",
		"PrepareUploadRequest.task_id":  "task: { function: string; taskId: string;",
		"PrepareUploadRequest.result":   "taskId: string; result?: boolean }",
	}},
}

// notProduct matches generated code, tests and fakes.
var notProduct = regexp.MustCompile(`/gen/|_pb2\.|_test\.|\.test\.|/_?(testing|fake|pytest)`)

func (s sdk) sources(t *testing.T) (all []source) {
	t.Helper()
	tree := os.DirFS(root)
	for _, directory := range s.directories {
		err := fs.WalkDir(tree, directory, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || filepath.Ext(path) != s.extension || notProduct.MatchString(path) {
				return err
			}
			text, err := fs.ReadFile(tree, path)
			found := s.read(t, string(text))
			for field, code := range s.indirect {
				if strings.Contains(string(text), code) {
					found.sets.add(field)
				}
			}
			all = append(all, found)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return all
}

func readGo(t *testing.T, text string) source {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), "", text, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	s := newSource()
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.SelectorExpr:
			name := ofContract(n)
			if method, ok := strings.CutSuffix(name, "_FullMethodName"); ok {
				s.calls.add(method[strings.Index(method, "_"):])
			}
			if s.messages.add(name); strings.Contains(text, "pb."+n.Sel.Name+"Re") { // its request or response
				s.calls.add(n.Sel.Name)
			}
		case *ast.CompositeLit:
			s.addLiteral(n)
		case *ast.AssignStmt:
			for _, left := range n.Lhs {
				if field, ok := left.(*ast.SelectorExpr); ok {
					s.assigns.add(field.Sel.Name)
				}
			}
		}
		return true
	})
	return s
}

// ofContract returns NAME for pb.NAME, and otherwise "".
func ofContract(e ast.Expr) string {
	if name, ok := e.(*ast.SelectorExpr); ok {
		if from, ok := name.X.(*ast.Ident); ok && from.Name == "pb" {
			return name.Sel.Name
		}
	}
	return ""
}

func (s source) addLiteral(literal *ast.CompositeLit) {
	message, _, _ := strings.Cut(ofContract(literal.Type), "_") // MESSAGE_FIELD is a case of a oneof
	for _, element := range literal.Elts {
		if pair, ok := element.(*ast.KeyValueExpr); ok && message != "" {
			if field, ok := pair.Key.(*ast.Ident); ok {
				s.sets.add(message + "." + field.Name)
			}
		}
	}
}

var (
	pythonText     = regexp.MustCompile(`(?s)""".*?"""|#[^\n]*|"(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.)*'`)
	typeScriptText = regexp.MustCompile("(?s)/\\*.*?\\*/|//[^\\n]*|`(?:[^`\\\\]|\\\\.)*`" + `|"(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.)*'`)
	quotedName     = regexp.MustCompile(`^"[\w./]*"$`)
)

// codeOf removes comments, and the text of strings that are more than a name.
func codeOf(text string, texts *regexp.Regexp) string {
	return texts.ReplaceAllStringFunc(text, func(found string) string {
		switch {
		case quotedName.MatchString(found):
			return found
		case found[0] == '#' || found[0] == '/':
			return ""
		}
		return `"…"`
	})
}

var (
	// assigned matches a.b = and a.b, a.c =.
	assigned = regexp.MustCompile(`((?:\w*\.\w+, )*\w*\.\w+) [+|]?= `)
	ownField = regexp.MustCompile(`\b(?:self|this)\.`)

	pythonCall    = regexp.MustCompile(`"(?:[\w./]*/)?([A-Z]\w+)"`)
	pythonMessage = regexp.MustCompile(`\b([A-Z]\w+)`)
	pythonSets    = []*regexp.Regexp{
		regexp.MustCompile(`\b(\w+)=[^=]`), regexp.MustCompile(`\["(\w+)"\] = `), regexp.MustCompile(`"(\w+)": `),
		regexp.MustCompile(`\.(\w+)\.(?:add|append|extend|update|SetInParent|\w*From\w*)\(`),
	}
	// pythonKeywords matches a TypedDict. It defines the fields of a message of its name that is made from **.
	pythonKeywords = regexp.MustCompile(`class (\w+)\(TypedDict.*\n((?:(?: .*)?\n)*)`)
	pythonKeyword  = regexp.MustCompile(`(?m)^ +(\w+): `)
)

func readPython(_ *testing.T, text string) source {
	s, code := newSource(), codeOf(text, pythonText)
	s.calls.addMatches(code, pythonCall)
	s.messages.addMatches(code, pythonMessage)
	s.sets.addMatches(code, pythonSets...)
	s.assigns.addMatches(ownField.ReplaceAllString(code, ""), assigned)
	for _, class := range pythonKeywords.FindAllStringSubmatch(code, -1) {
		for _, field := range pythonKeyword.FindAllStringSubmatch(class[2], -1) {
			if strings.Contains(code, "pb."+class[1]+"(**") {
				s.sets.add(class[1] + "." + field[1])
			}
		}
	}
	return s
}

var (
	typeScriptCall    = regexp.MustCompile(`(?:(?:tasks|[sS]ervice|schedules|admin|method|\))\s*\.|(?:method: |" \| )")(\w+)`)
	typeScriptMessage = regexp.MustCompile(`\b([A-Z]\w+?)(?:Schema)?\b`)
	// typeScriptNoValue matches a property that is only declared, or that has its zero value.
	typeScriptNoValue = regexp.MustCompile(`\w+: (?:0n?|""|false|undefined|\{\}|\[\]|string|number|boolean|bigint)\s*([,;}])`)
	typeScriptSets    = []*regexp.Regexp{
		regexp.MustCompile(`[{,]\s*(\w+):`), regexp.MustCompile(`\.(\w+)\.push\(`), regexp.MustCompile(`case: "(\w+)"`),
		regexp.MustCompile(`[{,]((?:\s*\w+,)*\s*\w+)\s*[,}]`), // shorthand properties
	}
)

func readTypeScript(_ *testing.T, text string) source {
	s, code := newSource(), codeOf(text, typeScriptText)
	s.calls.addMatches(code, typeScriptCall)
	s.messages.addMatches(code, typeScriptMessage)
	s.sets.addMatches(typeScriptNoValue.ReplaceAllString(code, "$1"), typeScriptSets...)
	s.assigns.addMatches(ownField.ReplaceAllString(code, ""), assigned)
	return s
}
