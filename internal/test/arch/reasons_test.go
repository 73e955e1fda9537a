package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/descriptorpb"

	pb "reparto/gen/reparto/v1"
)

// silent are the packages that never send their words in capitals to a peer.
var silent = []string{
	"cmd/...", "client/schedules", "gen/...", "internal/test/arch", "internal/cli/...", "internal/border/textport/classiclog", "internal/cli/conformance/...", "internal/cli/doctor", "internal/host/heap",
	"internal/server/metrics", "internal/tools/release", "internal/host/secure/...", "internal/test/testkit/servers", "internal/store/...", "internal/test/surface", "internal/test/testkit", "internal/server/trace",
}

// otherWords are words in capitals in the other packages that are not reasons.
var otherWords = []string{
	"NONE", "SCHEDULED", "QUEUED", "SUCCEEDED", "FAILED", "EXPIRED", "TASK_STATE_", // states
	"REFUSED",                                             // a state of replies over AMQP
	"TASK", "RESULT", "ACK", "ASSIGN_TASK", "TASK_RESULT", // messages of the text protocol
	"CLIENT", "WORKER", // kinds of text peers
	"ERROR", "ABANDONED", // traces
	"INVALID_ARGUMENT",       // a gRPC code
	"PAYLOAD_TOO_LARGE_FOR_", // a prefix of two reasons
	"RSA", "OKP",             // kinds of keys
	"OWNER", "REASON", // conditions of a filter
	"ON_LIMIT_", "ADMIT_", // prefixes of enum values
	"HTTP", "RST_STREAM",
	"NAME", "TTL", // parts of headers
}

// TestReasons_SentByTheCode_AreTheContracts: reparto.v1.Reason lists exactly the
// reasons that the code can send, so that programs in any language can rely on it.
func TestReasons_SentByTheCode_AreTheContracts(t *testing.T) {
	sent := map[string]string{} // the file of each reason
	for file := range sources(t) {
		if matches(path.Dir(file), silent) {
			continue
		}
		for _, reason := range reasonsIn(t, file) {
			if !slices.Contains(otherWords, reason) {
				sent[reason] = file
			}
		}
	}
	for reason, file := range sent {
		if _, known := pb.Reason_value[reason]; !known {
			t.Errorf("%s has %s, which reason.proto lacks: add it there, or to otherWords here if it is no reason", file, reason)
		}
	}
	values := pb.Reason(0).Descriptor().Values()
	for i := range values.Len() {
		v := values.Get(i)
		retired := v.Options().(*descriptorpb.EnumValueOptions).GetDeprecated()
		if _, found := sent[string(v.Name())]; !found && !retired && v.Number() != 0 {
			t.Errorf("reason.proto has %s, which no code sends: mark it as deprecated", v.Name())
		}
	}
}

var (
	inCapitals = regexp.MustCompile(`^[A-Z][A-Z0-9_]{2,}$`)
	aField     = regexp.MustCompile(`^[a-z][a-z0-9_.]*$`)
)

// reasonsIn returns the words in capitals in a file, and the reasons of errors about a
// field, which are the field's name in capitals. It finds such names as literals that
// are assigned to a parameter, variable or struct field named "field".
func reasonsIn(t *testing.T, file string) (reasons []string) {
	f := parse(t, file)
	field := func(e ast.Expr) {
		if name, ok := literal(e); ok && aField.MatchString(name) {
			reasons = append(reasons, strings.ReplaceAll(strings.ToUpper(name), ".", "_"))
		}
	}
	ast.Inspect(f, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.BasicLit:
			if word, ok := literal(n); ok && inCapitals.MatchString(word) {
				reasons = append(reasons, word)
			}
		case *ast.SelectorExpr:
			if value, ok := strings.CutPrefix(n.Sel.Name, "Reason_"); ok {
				reasons = append(reasons, value)
			}
		case *ast.CallExpr:
			if i, ok := takesField(t)[nameOf(n.Fun)]; ok && i < len(n.Args) {
				field(n.Args[i])
			}
		case *ast.KeyValueExpr:
			if strings.EqualFold(nameOf(n.Key), "field") {
				field(n.Value)
			}
		case *ast.CompositeLit:
			if nameOf(n.Type) == "InvalidError" && len(n.Elts) > 0 {
				field(n.Elts[0])
			}
		case *ast.RangeStmt:
			if names, ok := n.X.(*ast.CompositeLit); ok && n.Key != nil && nameOf(n.Key) == "field" {
				for _, e := range names.Elts {
					field(e.(*ast.KeyValueExpr).Key)
				}
			}
		}
		return true
	})
	return reasons
}

var fieldTakers map[string]int

// takesField returns the functions with a parameter "field string", and its position.
func takesField(t *testing.T) map[string]int {
	if fieldTakers != nil {
		return fieldTakers
	}
	fieldTakers = map[string]int{}
	for file := range sources(t) {
		for _, d := range parse(t, file).Decls {
			fn, ok := d.(*ast.FuncDecl)
			if !ok {
				continue
			}
			position := 0
			for _, p := range fn.Type.Params.List {
				for _, name := range p.Names {
					if name.Name == "field" && nameOf(p.Type) == "string" {
						fieldTakers[fn.Name.Name] = position
					}
					position++
				}
			}
		}
	}
	return fieldTakers
}

func parse(t *testing.T, file string) *ast.File {
	t.Helper()
	f, err := parser.ParseFile(token.NewFileSet(), filepath.Join("..", "..", "..", filepath.FromSlash(file)), nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func literal(e ast.Expr) (string, bool) {
	l, ok := e.(*ast.BasicLit)
	if !ok || l.Kind != token.STRING {
		return "", false
	}
	s, err := strconv.Unquote(l.Value)
	return s, err == nil
}

// nameOf returns the last part of a name such as pkg.Name, or "" for any other
// expression.
func nameOf(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return e.Sel.Name
	}
	return ""
}
