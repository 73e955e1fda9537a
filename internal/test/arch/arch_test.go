package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/mod/modfile"
)

// module is the module's path.
var module = func() string {
	data, err := os.ReadFile(filepath.Join("..", "..", "..", "go.mod"))
	if err != nil {
		panic(err)
	}
	return modfile.ModulePath(data)
}()

// rule lists which packages of this module the non-test files of a package may import,
// and which packages they must never import.
type rule struct {
	dir   string   // relative to the module's root; a subtree ends with /...
	ours  []string // allowed packages of this module, relative to its root
	never []string // forbidden packages, or subtrees with /...
	why   string
}

// effects are the packages that a pure value must not import: clocks, randomness,
// locks, logs, I/O, and third-party packages, which may contain any of these.
var effects = []string{
	"context", "sync/...", "log/...", "net/...", "os/...", "io/...", "math/rand/...", "crypto/rand", "runtime/...", "unsafe",
	"github.com/...", "golang.org/...", "google.golang.org/...",
}

// grpcAndGen are the packages that only borders and SDKs may import.
var grpcAndGen = []string{"google.golang.org/grpc/...", "google.golang.org/protobuf/...", "reparto/gen/..."}

var rules = []rule{
	{"internal/core/task", nil, append(effects, grpcAndGen...),
		"the words of the project know nobody"},
	{"internal/core/balance", []string{"internal/core/task"}, append(effects, grpcAndGen...),
		"the core is a value: no clock, lock, log or I/O, so that every schedule can be replayed"},
	{"internal/core/cron", nil, append(effects, grpcAndGen...),
		"the time and the zone are arguments"},
	{"internal/core/schedule", []string{"internal/core/parse", "internal/core/cron", "internal/core/task"}, append(effects, grpcAndGen...),
		"the decisions about schedules are a value, like the core"},
	{"internal/engine/scheduler", []string{"internal/engine/dispatch", "internal/core/schedule", "internal/core/task"}, append([]string{"net/...", "os/...", "github.com/..."}, grpcAndGen...),
		"it stores the decisions about schedules, and knows neither a store's technology nor a border"},
	{"internal/server/schedulefile", []string{"internal/core/parse", "gen/reparto/v1", "internal/host/yamlfile"}, []string{"net/...", "os/..."},
		"it converts YAML to messages, and leaves their meaning to the API"},
	{"internal/host/yamlfile", nil, append([]string{"net/...", "os/..."}, grpcAndGen...),
		"it parses YAML for all files, and knows the keys of none"},
	{"internal/wire/feature", nil, append(effects, grpcAndGen...),
		"the names of features, for the SDK and the balancer alike"},
	{"internal/core/parse", nil, grpcAndGen,
		"how people type values, and nothing of what they are for"},
	{"internal/wire/entries", nil, []string{"context", "net/...", "os/...", "io/...", "github.com/...", "google.golang.org/grpc/..."},
		"it counts what an encoded message holds, for every border and the link"},
	{"internal/wire/table", nil, append(effects, grpcAndGen...),
		"a container knows nothing of what it holds"},
	{"internal/engine/dispatch", []string{"internal/wire/method", "internal/core/task", "internal/core/balance"}, append([]string{"net/...", "os"}, grpcAndGen...),
		"the owner of the state knows no border and no backend"},
	{"internal/engine/cluster", []string{"internal/wire/feature", "internal/engine/dispatch", "internal/core/task"}, append([]string{"net/...", "os", "github.com/..."}, grpcAndGen...),
		"it connects balancers through any store that they share, and knows neither its technology nor a border"},
	{"internal/engine/link", []string{"gen/reparto/link/v1", "internal/engine/dispatch", "internal/wire/table", "internal/core/task", "internal/wire"}, []string{"net/...", "os", "github.com/...", "google.golang.org/grpc/..."},
		"it hands tasks over by any transport, and knows neither its technology nor a border"},
	{"internal/engine/link/rabbit", []string{"internal/host/redact", "internal/engine/link"}, append([]string{"os"}, grpcAndGen...),
		"it carries messages, and does not know what they mean"},
	{"internal/store/memory", []string{"internal/core/task"}, append([]string{"net/...", "os/..."}, grpcAndGen...),
		"a store knows what it remembers, and nobody who asks"},
	{"internal/store/record", []string{"internal/core/task"}, append([]string{"context", "net/...", "os/...", "io/...", "github.com/..."}, grpcAndGen...),
		"it encodes tasks for every store, and knows none of them"},
	{"internal/store/segment", []string{"internal/store/record"}, append([]string{"context", "net/...", "os/...", "github.com/..."}, grpcAndGen...),
		"it only writes and reads entries; the file store owns the files"},
	{"internal/store/file", []string{"internal/store/record", "internal/store/segment", "internal/core/task"}, append([]string{"net/..."}, grpcAndGen...),
		"a store knows what it remembers and its driver, and nobody who asks"},
	{"internal/store/postgres/pgdial", []string{"internal/host/redact"}, append([]string{"os/..."}, grpcAndGen...),
		"it connects, and knows no table"},
	{"internal/store/postgres", []string{"internal/store/postgres/pgdial", "internal/store/record", "internal/core/task"}, append([]string{"os/..."}, grpcAndGen...),
		"a store knows what it remembers and its driver, and nobody who asks"},
	{"internal/store/faultfs", nil, append([]string{"net/..."}, grpcAndGen...),
		"a disk that breaks knows nothing of what is on it; only tests import it"},
	{"internal/store/archive", []string{"internal/store/record", "internal/core/task"}, append([]string{"net/...", "os/..."}, grpcAndGen...),
		"it copies any store to any other, and knows neither"},
	{"internal/store/storetest", []string{"internal/core/task"}, append([]string{"github.com/...", "net/...", "os/..."}, grpcAndGen...),
		"the suite knows the promise and no product; only tests import it"},
	{"internal/blob", nil, append([]string{"net/...", "os/...", "github.com/..."}, grpcAndGen...),
		"it describes stores for large payloads, also to the SDKs, which must not depend on a technology"},
	{"internal/blob/file", []string{"internal/blob"}, grpcAndGen,
		"a store knows its objects and its driver, and not the tasks that use them"},
	{"internal/blob/s3", []string{"internal/blob"}, append([]string{"os/..."}, grpcAndGen...),
		"a store knows its objects and its driver, and not the tasks that use them"},
	{"internal/blob/stores", []string{"internal/blob", "internal/blob/file", "internal/blob/s3"}, append([]string{"net/...", "os/...", "github.com/..."}, grpcAndGen...),
		"it only chooses a store"},
	{"internal/blob/blobtest", []string{"internal/blob"}, append([]string{"os/...", "github.com/..."}, grpcAndGen...),
		"the suite knows the promise and no product; only tests import it"},
	{"internal/engine/payloads", []string{"internal/blob", "internal/engine/dispatch", "internal/core/task"}, append([]string{"net/...", "os/...", "github.com/..."}, grpcAndGen...),
		"it decides who uses which object of a blob store, and knows neither its technology nor a border"},
	{"internal/wire", []string{"internal/wire/entries", "gen/reparto/link/v1", "gen/reparto/v1"}, []string{"context", "net/...", "os/...", "io/...", "github.com/..."},
		"how messages look on the wire, and nothing of what they mean"},
	{"internal/api/admission", []string{"internal/api/auth"}, append([]string{"net/http"}, grpcAndGen...),
		"every border admits callers in the same way, so admission knows no protocol"},
	{"internal/api/limitform", []string{"internal/core/parse", "gen/reparto/v1", "internal/core/task", "internal/host/yamlfile"}, []string{"context", "net/...", "os/...", "google.golang.org/grpc/..."},
		"it converts limits between their forms, and applies none"},
	{"internal/api/textpeers", nil, append([]string{"net/http", "os/..."}, grpcAndGen...),
		"an inventory knows nothing of how it is reported or listed"},
	{"internal/api", []string{"internal/core/parse", "internal/wire/entries", "internal/wire/feature", "internal/wire/method", "internal/api/limitform", "gen/reparto/v1", "internal/api/admission", "internal/api/auth", "internal/blob", "internal/engine/dispatch", "internal/engine/payloads", "internal/core/task", "internal/api/textpeers", "internal/core/schedule", "internal/engine/scheduler"}, []string{"os", "net/http"},
		"the unary calls serve every border, so they know none, nor the core"},
	{"internal/border/grpcport", []string{"internal/wire/entries", "internal/wire/feature", "internal/wire/method", "internal/border/grpcport/descriptors", "gen/reparto/v1", "internal/api/admission", "internal/api", "internal/api/auth", "internal/engine/dispatch", "internal/border/grpcport/intake", "internal/engine/payloads", "internal/host/rawsocket", "internal/wire/table", "internal/core/task", "internal/wire", "internal/engine/scheduler"}, []string{"os", "net/http"},
		"the gRPC border decides nothing, so it does not know the core"},
	{"internal/border/console", []string{"internal/core/parse", "gen/reparto/v1", "internal/api/limitform"}, []string{"os", "github.com/..."},
		"it is a client like any other, so it can do nothing that its user may not"},
	{"internal/border/httpport", []string{"internal/core/parse", "internal/wire/entries", "internal/wire/method", "gen/reparto/v1", "internal/api/admission", "internal/api", "internal/api/auth"}, []string{"os"},
		"the HTTP border decides nothing, so it knows neither the core nor the dispatcher"},
	{"internal/wire/method", nil, append(effects, grpcAndGen...),
		"how a gRPC call looks as a task, for the balancer and the worker's SDK alike"},
	{"internal/border/grpcport/descriptors", []string{"internal/wire/method"}, []string{"net/...", "os/...", "google.golang.org/grpc/..."},
		"it keeps the descriptors of workers, and knows neither callers nor the protocol of reflection"},
	{"internal/host/listen", nil, grpcAndGen,
		"how a port is opened, and nothing of what is spoken there"},
	{"internal/host/rawsocket", nil, []string{module + "/..."},
		"how bytes leave, and nothing of what they are"},
	{"internal/border/grpcport/intake", nil, []string{"reparto/..."},
		"it bounds what is received by size, and knows no message"},
	{"internal/host/heap", nil, append([]string{"net/...", "reparto/..."}, grpcAndGen...),
		"it derives numbers, which the commands hand on"},
	{"client/internal/retry", []string{"gen/reparto/v1"}, []string{"net/...", "os/..."},
		"it repeats calls, and leaves their errors to the SDK"},
	{"internal/wire/failover", []string{"gen/reparto/v1", "internal/wire/dial"}, []string{"net/...", "os/..."},
		"it moves calls away from a balancer that hangs, and leaves their errors to the SDK"},
	{"internal/wire/dial", []string{"internal/loopback", "internal/wire"}, []string{"os/...", "github.com/..."},
		"how both SDKs connect, and nothing of what they send"},
	{"internal/border/textport", []string{"client", "internal/border/textport/classiclog", "internal/border/textport/report", "internal/host/listen", "internal/host/rawsocket", "worker"}, []string{"reparto/gen/..."},
		"the text adapter is a gRPC client like any other"},
	{"internal/border/amqp", []string{"client"}, []string{"os", "reparto/gen/..."},
		"it is a client like any other program that brings tasks"},
	{"internal/border/textport/report", []string{"client", "gen/reparto/v1", "internal/wire/paging"}, []string{"google.golang.org/grpc/..."},
		"it reports text peers by the SDK's connection, for adapters and the command line"},
	{"internal/border/textport/inprocess", []string{"client", "worker", "gen/reparto/v1", "internal/api", "internal/engine/dispatch", "internal/border/textport", "internal/border/textport/report", "internal/core/task"}, []string{"os", "net/..."},
		"it brings the text border to the calls that every border serves, and decides nothing"},
	{"internal/server", []string{"internal/host/redact", "internal/api/limitform", "internal/host/smallfile", "internal/api/admission", "internal/api", "internal/api/auth", "internal/blob", "internal/blob/stores", "internal/engine/payloads", "internal/engine/cluster", "internal/border/console", "internal/engine/dispatch", "internal/engine/link", "internal/engine/link/rabbit", "internal/border/grpcport", "internal/border/textport", "internal/host/listen", "internal/border/textport/inprocess", "internal/server/metrics", "internal/host/secure", "internal/store/file", "internal/store/memory", "internal/store/postgres", "internal/core/task", "internal/border/httpport", "internal/wire", "internal/server/schedulefile"}, []string{"reparto/gen/...", "os"},
		"it only puts a balancer together"},
	{"internal/api/auth", []string{"internal/core/parse", "internal/host/smallfile", "internal/host/yamlfile"}, grpcAndGen,
		"who is allowed what, known by file alone"},
	{"internal/server/metrics", []string{"internal/api", "internal/engine/dispatch", "internal/engine/payloads", "internal/core/task", "internal/api/textpeers", "internal/core/schedule", "internal/engine/scheduler"}, []string{"reparto/gen/...", "os"},
		"it shows what others have counted, and decides nothing"},
	{"internal/cli/functions", []string{"worker"}, grpcAndGen,
		"built-in functions are handlers such as anybody writes"},
	{"internal/server/trace", []string{"internal/engine/dispatch", "internal/host/smallfile", "internal/wire/spans", "internal/core/task"}, grpcAndGen,
		"it tells of tasks to the outside, and knows no border of ours"},
	{"internal/border/textport/classiclog", nil, grpcAndGen,
		"the old lines are made of log records alone"},
	{"internal/loopback", nil, append([]string{"os/...", "github.com/..."}, grpcAndGen...),
		"which addresses are on this machine, for the SDK and the commands alike"},
	{"internal/host/redact", nil, append([]string{"os/...", "github.com/..."}, grpcAndGen...),
		"it hides secrets in the text of any URL, and knows no server"},
	{"internal/host/smallfile", []string{"internal/core/parse"}, grpcAndGen,
		"how a file is read, and nothing of what is in it"},
	{"internal/host/secure", []string{"internal/core/parse", "internal/host/smallfile"}, []string{"reparto/gen/...", "google.golang.org/protobuf/..."},
		"it makes connections secure, and does not know what passes over them"},
	{"internal/host/secure/securetest", nil, grpcAndGen,
		"certificates for tests; only tests and the SDK exam import it"},
	{"internal/cli", []string{"internal/core/parse", "internal/border/textport/classiclog", "internal/loopback", "internal/host/secure", "internal/host/smallfile", "internal/server/trace", "worker", "internal/host/yamlfile"}, []string{"reparto/gen/..."},
		"what commands have in common is no part of what they do"},
	{"internal/cli/doctor", []string{"gen/reparto/v1", "internal/blob/stores", "internal/engine/link/rabbit", "internal/store/postgres"}, []string{"os", "github.com/spf13/..."},
		"it knows a balancer as any client does, the other servers as a balancer does, and no command line"},
	{"internal/border/textport/classiclog/classictest", nil, grpcAndGen,
		"it knows a load balancer by its ports and its output alone, so that the old one passes too"},
	{"internal/cli/clitest", []string{"internal/cli"}, grpcAndGen,
		"what tests of commands have in common; only they import it"},
	{"internal/test/testkit/freeport", nil, grpcAndGen,
		"ports for tests; only they and benchmarks import it"},
	{"internal/test/testkit/servers", []string{"internal/test/testkit/freeport"}, append([]string{"github.com/..."}, grpcAndGen...),
		"it starts servers by their own programs; only tests import it"},
	{"internal/test/testkit", []string{"gen/reparto/v1", "internal/test/testkit/freeport"}, []string{"github.com/..."},
		"helpers for the tests of any package, so they import none; only tests import it"},
	{"internal/cli/conformance", []string{"gen/reparto/v1", "internal/cli/conformance/script", "internal/host/secure/securetest"}, []string{"github.com/..."},
		"the exam depends on the contract, and on no SDK or balancer"},
	{"internal/cli/conformance/script", nil, append(effects, grpcAndGen...),
		"it only describes the messages between the exam and a driver"},
	{"internal/cli/conformance/godriver", []string{"client", "internal/cli/conformance/script", "worker"}, []string{"reparto/gen/..."},
		"the Go SDK takes the exam through its public API"},
	{"internal/tools/module", nil, grpcAndGen,
		"it renames the others, and knows none of them"},
	{"internal/test/surface", []string{"internal/test/testkit/freeport", "internal/core/parse"}, grpcAndGen,
		"it sees programs only from outside, as it sees those of a release"},
	{"internal/tools/release", nil, grpcAndGen,
		"it builds the others, and knows none of them"},
	{"internal/test/arch", nil, nil, "it reads the others as text"},
	{"internal/test/manual", nil, nil, "it reads the documentation as text"},
	{"internal/bench", nil, nil, "it is tests only"},
	{"internal/test/compat", nil, nil, "it is tests only"},
	{"internal/test/e2e", nil, nil, "it is tests only"},
	{"internal/test/hostile", nil, nil, "it is tests only"},
	{"internal/test/grpcservices", nil, nil, "it is tests only"},
	{"internal/test/proxies", nil, nil, "it is tests only"},
	{"client/internal/inflight", nil, append(effects, grpcAndGen...),
		"the account of a client's tasks in flight is a value; its owner has the lock"},
	{"internal/wire/spans", nil, append([]string{"net/...", "os/...", "go.opentelemetry.io/otel/sdk/..."}, grpcAndGen...),
		"how spans of tasks look, for the SDKs and the balancer alike"},
	{"internal/wire/paging", nil, append([]string{"context", "net/...", "os/..."}, grpcAndGen...),
		"how a listing goes from page to page, and nothing of what it lists"},
	{"internal/blob/transfer", []string{"gen/reparto/v1", "internal/blob"}, []string{"github.com/..."},
		"how both SDKs move large payloads, and nothing of the tasks"},
	{"client", []string{"internal/wire/failover", "internal/core/parse", "internal/wire/feature", "gen/reparto/v1", "internal/wire/dial", "client/internal/inflight", "internal/wire/paging", "client/internal/retry", "internal/wire/spans", "internal/blob/transfer", "internal/wire"}, []string{"os", "go.opentelemetry.io/otel/sdk/..."},
		"programs outside import it: it must not need the inside, nor show any of it"},
	{"client/admin", []string{"client", "gen/reparto/v1", "internal/wire/paging"}, []string{"os", "google.golang.org/grpc/..."},
		"programs outside import it; it makes its calls by package client alone"},
	{"client/schedules", []string{"client", "gen/reparto/v1", "internal/wire/paging"}, []string{"os", "google.golang.org/grpc/..."},
		"programs outside import it; it makes its calls by package client alone"},
	{"worker", []string{"internal/wire/method", "gen/reparto/v1", "internal/wire/dial", "internal/wire/spans", "internal/wire/table", "internal/blob/transfer", "internal/wire"}, []string{"go.opentelemetry.io/otel/sdk/..."},
		"programs outside import it: it must not need the inside, nor show any of it"},
	{"repartotest", []string{"client", "worker", "internal/engine/dispatch", "internal/border/grpcport", "internal/store/memory"}, []string{"os", module + "/gen/..."},
		"a balancer for the tests of programs outside: it must not need what only the server does"},
	{"gen/...", nil, []string{"reparto/internal/..."}, "only buf generate writes it"},
	{"cmd/client", []string{"internal/host/redact", "internal/wire/failover", "internal/core/parse", "client", "client/admin", "internal/api/auth", "internal/border/textport/classiclog", "internal/cli", "internal/cli/doctor", "internal/border/textport/report", "internal/api/limitform", "internal/core/task", "internal/store/archive", "internal/store/file", "internal/store/postgres", "client/schedules", "internal/core/schedule", "internal/host/smallfile"}, []string{module + "/gen/..."},
		"the command line is a program like its users': what it needs, the SDK must have"},
	{"cmd/...", []string{"..."}, []string{"reparto/internal/store/storetest", "reparto/internal/host/secure/securetest", "reparto/internal/test/testkit"}, "commands wire everything, and decide nothing"},
}

func TestImports_EachPackage_KeepsItsRule(t *testing.T) {
	used := map[string]bool{}
	for file, imports := range sources(t) {
		dir := path.Dir(file)
		r := ruleFor(dir)
		if r == nil {
			t.Errorf("%s: the package has no rule; say in internal/test/arch who it may know, and why", dir)
			continue
		}
		used[r.dir] = true
		for _, p := range imports {
			if sub, ours := strings.CutPrefix(p, module+"/"); ours && !matches(sub, r.ours) {
				t.Errorf("%s imports %s, which %s may not: %s", file, p, r.dir, r.why)
			}
			if matches(p, r.never) {
				t.Errorf("%s imports %s, which %s never does: %s", file, p, r.dir, r.why)
			}
			if p == "testing" && dir != "internal/test/testkit" { // no program imports that one
				t.Errorf("%s imports testing outside a test", file)
			}
		}
	}
	for _, r := range rules {
		if !used[r.dir] && r.why != "it is tests only" {
			t.Errorf("the rule for %s is about nothing", r.dir)
		}
	}
}

// TestCore_Clock_IsNotUsed: time is an argument of the core. The core may calculate with
// package time, but must not read the clock or wait.
func TestCore_Clock_IsNotUsed(t *testing.T) {
	clocks := []string{"Now", "Since", "Until", "Sleep", "After", "AfterFunc", "NewTimer", "NewTicker", "Tick"}
	for file := range sources(t) {
		if dir := path.Dir(file); dir != "internal/core/task" && dir != "internal/core/balance" && dir != "internal/core/cron" && dir != "internal/core/schedule" {
			continue
		}
		f, err := parser.ParseFile(token.NewFileSet(), filepath.Join("..", "..", "..", filepath.FromSlash(file)), nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(f, func(n ast.Node) bool {
			if _, started := n.(*ast.GoStmt); started {
				t.Errorf("%s starts a goroutine", file)
			}
			if call, ok := n.(*ast.SelectorExpr); ok {
				if from, ok := call.X.(*ast.Ident); ok && from.Name == "time" && slices.Contains(clocks, call.Sel.Name) {
					t.Errorf("%s uses time.%s; take the time as an argument, so that every schedule can be replayed", file, call.Sel.Name)
				}
			}
			return true
		})
	}
}

// TestRules_ForbiddenImports_AreRejected checks that the rules reject forbidden imports.
func TestRules_ForbiddenImports_AreRejected(t *testing.T) {
	for _, c := range []struct{ dir, imports string }{
		{"internal/core/balance", "sync"},
		{"internal/core/balance", "log"},
		{"internal/core/balance", "sync/atomic"},
		{"internal/core/task", "github.com/google/uuid"},
		{"internal/core/balance", "net/http"},
		{"internal/engine/dispatch", "google.golang.org/grpc"},
		{"client", "go.opentelemetry.io/otel/sdk/trace"},
		{"worker", "go.opentelemetry.io/otel/sdk/trace"},
	} {
		if r := ruleFor(c.dir); r == nil || !matches(c.imports, r.never) {
			t.Errorf("%s may import %s", c.dir, c.imports)
		}
	}
	for _, c := range []struct{ dir, imports string }{
		{"internal/border/grpcport", "internal/core/balance"},
		{"internal/api", "internal/core/balance"},
		{"internal/api", "internal/border/grpcport"},
		{"internal/border/textport", "internal/engine/dispatch"},
		{"internal/core/task", "internal/core/balance"},
		{"internal/store/file", "internal/engine/dispatch"},
		{"internal/store/file", "internal/store/memory"},
		{"internal/store/memory", "internal/store/storetest"},
		{"internal/wire", "internal/core/task"},
		{"client", "internal/core/task"},
		{"worker", "internal/core/task"},
	} {
		if r := ruleFor(c.dir); r == nil || matches(c.imports, r.ours) {
			t.Errorf("%s may import %s", c.dir, c.imports)
		}
	}
}

func ruleFor(dir string) *rule {
	for i := range rules {
		if matches(dir, []string{rules[i].dir}) {
			return &rules[i]
		}
	}
	return nil
}

// matches reports whether p matches one of the patterns: a path, or a subtree with
// "/...", which includes its root. "..." matches everything.
func matches(p string, patterns []string) bool {
	for _, pattern := range patterns {
		root, subtree := strings.CutSuffix(pattern, "...")
		root = strings.TrimSuffix(root, "/")
		if p == root || subtree && (root == "" || strings.HasPrefix(p, root+"/")) {
			return true
		}
	}
	return false
}

// sources returns the non-test Go files of the module with their imports.
func sources(t *testing.T) map[string][]string {
	t.Helper()
	root := filepath.Join("..", "..", "..")
	files := map[string][]string{}
	err := filepath.WalkDir(root, func(p string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && (d.Name() == "testdata" || strings.HasPrefix(d.Name(), ".") && p != root) {
			return filepath.SkipDir
		}
		if _, err := os.Stat(filepath.Join(p, "go.mod")); err == nil && d.IsDir() && p != root {
			return filepath.SkipDir // a separate module
		}
		if !strings.HasSuffix(p, ".go") || strings.HasSuffix(p, "_test.go") {
			return nil
		}
		f, err := parser.ParseFile(token.NewFileSet(), p, nil, parser.ImportsOnly)
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(root, p)
		if err != nil {
			return err
		}
		imports := []string{}
		for _, spec := range f.Imports {
			name, err := strconv.Unquote(spec.Path.Value)
			if err != nil {
				return err
			}
			imports = append(imports, name)
		}
		files[filepath.ToSlash(rel)] = imports
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}
