package arch

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// floors are the rooms, from the bottom up. A room imports only rooms on lower floors.
var floors = [][]string{
	{"gen", "internal/text"},
	{"internal/core", "internal/wire", "internal/blob", "internal/host"},
	{"internal/engine", "internal/store", "client", "worker"},
	{"internal/api", "worker/typed"},
	{"internal/border"},
	{"internal/server", "internal/cli", "repartotest"},
	{"internal/program"},
	{"cmd", "."},
}

// annexes are not part of the product. They may import any room. The laboratory is a module of its own.
var annexes = []string{"internal/lab", "internal/test", "internal/tools", "docs/examples"}

// restriction forbids the non-test files in some directories to import some packages. Packages of
// this module begin with "./". A subtree ends with "/...".
type restriction struct {
	in, exceptIn    []string
	never, although []string
	why             string
}

var restrictions = []restriction{
	{
		in: []string{"internal/core/..."},
		never: []string{
			"context", "sync/...", "log/...", "net/...", "os/...", "io/...", "math/rand/...", "crypto/rand", "uuid",
			"runtime/...", "syscall", "unsafe", "github.com/...", "golang.org/...", "go.opentelemetry.io/...",
		},
		although: []string{"github.com/agnivade/levenshtein"}, // one pure function
		why:      "the core uses no clock, lock, log, goroutine or I/O, so that every schedule can be replayed",
	},
	{
		in: []string{"..."}, exceptIn: []string{"internal/engine/dispatch", "internal/core/balance/..."},
		never: []string{"./internal/core/balance/..."},
		why:   "only the dispatcher owns the core's state",
	},
	{
		in:    []string{"internal/engine/...", "internal/api/...", "internal/border/..."},
		never: []string{"./internal/store/..."},
		why:   "declare the interface that you need; the server chooses the store",
	},
	{
		in:    []string{"internal/core/...", "internal/store/...", "internal/engine/..."},
		never: []string{"google.golang.org/grpc/...", "./gen/reparto/v1"},
		why:   "gRPC and the public contract stop at the api",
	},
	{
		in:    []string{"client/...", "worker/..."},
		never: []string{"./...", "go.opentelemetry.io/otel/sdk/..."},
		although: []string{
			"./gen/...", "./internal/text/clip", "./internal/wire/...", "./internal/blob", "./internal/blob/transfer",
			"./client/...", "./worker/...",
		},
		why: "programs outside import the SDKs, and must not link the balancer or a driver",
	},
	{
		in: []string{"..."}, exceptIn: []string{"internal/test/...", "cmd/demo"},
		never: []string{"./internal/test/testkit/...", "testing"},
		why:   "only tests and the demo use helpers for tests",
	},
}

// roomOf returns the room of a directory and its floor. An annex is above all floors.
func roomOf(dir string) (room string, floor int, ok bool) {
	for f, rooms := range append(slices.Clone(floors), annexes) {
		for _, r := range rooms {
			if len(r) > len(room) && matches(dir, []string{r + "/..."}) { // the innermost one counts
				room, floor = r, f
			}
		}
	}
	return room, floor, room != ""
}

// checkImport returns why a non-test file in dir may not have this import; nil if it may.
func checkImport(dir, imported string) error {
	if imported == module {
		imported += "/."
	}
	other, ours := strings.CutPrefix(imported, module+"/")
	if ours {
		imported = "./" + other
	}
	for _, r := range restrictions {
		if matches(dir, r.in) && !matches(dir, r.exceptIn) && matches(imported, r.never) && !matches(imported, r.although) {
			return fmt.Errorf("it imports %s: %s", imported, r.why)
		}
	}
	if !ours || matches(other, []string{"internal/test/testkit/..."}) { // the last restriction decides
		return nil
	}
	room, floor, _ := roomOf(dir)
	if otherRoom, otherFloor, _ := roomOf(other); otherRoom != room && otherFloor >= floor && floor < len(floors) {
		return fmt.Errorf("it imports %s: a room imports only rooms on lower floors, and %s is not below %s", imported, otherRoom, room)
	}
	return nil
}

func TestImports_EachFile_KeepsTheRules(t *testing.T) {
	for file, imports := range sources(t) {
		if _, _, ok := roomOf(path.Dir(file)); !ok {
			t.Errorf("%s is in no room; choose one in docs/internals/architecture.md", file)
		}
		for _, imported := range imports {
			if err := checkImport(path.Dir(file), imported); err != nil {
				t.Errorf("%s: %v", file, err)
			}
		}
	}
}

func TestInternal_EachEntry_IsARoom(t *testing.T) {
	entries, err := os.ReadDir(filepath.Join(root, "internal"))
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if _, _, ok := roomOf("internal/" + e.Name()); !ok && !strings.HasPrefix(e.Name(), ".") {
			t.Errorf("internal/%s is no room; move it into one", e.Name())
		}
	}
}

func TestCheckImport_ForbiddenImport_IsRejected(t *testing.T) {
	ours := func(dir string) string { return module + "/" + dir }
	for _, c := range []struct{ dir, imported, why string }{
		{"internal/api", ours("internal/border/grpcport"), "lower floors"},
		{"internal/wire", ours("internal/core/task"), "lower floors"},
		{"internal/store/file", ours("internal/engine/dispatch"), "lower floors"},
		{"repartotest", module, "lower floors"},
		{"worker", ours("client"), "lower floors"},
		{"cmd/client", ours("internal/tools/release"), "lower floors"},
		{"cmd/reparto", ours("internal/lab/conformance"), "lower floors"},
		{"internal/server", ours("internal/program/balancer"), "lower floors"},
		{"internal/core/balance", "sync/atomic", "replayed"},
		{"internal/core/task", "github.com/google/uuid", "replayed"},
		{"internal/api", ours("internal/core/balance"), "only the dispatcher"},
		{"internal/border/console", ours("internal/store/file"), "declare the interface"},
		{"internal/engine/dispatch", "google.golang.org/grpc/codes", "stop at the api"},
		{"internal/store/file", ours("gen/reparto/v1"), "stop at the api"},
		{"client/admin", ours("internal/core/task"), "programs outside"},
		{"worker", ours("internal/blob/s3"), "programs outside"},
		{"worker", "go.opentelemetry.io/otel/sdk/trace", "programs outside"},
		{"cmd/balancer", ours("internal/test/testkit/freeport"), "helpers for tests"},
	} {
		if err := checkImport(c.dir, c.imported); err == nil || !strings.Contains(err.Error(), c.why) {
			t.Errorf("%s with %s: %v; want %q", c.dir, c.imported, err, c.why)
		}
	}
}

// reachedFrom returns the directories that a package links, and the outside packages that these import, each with
// one of its importers.
func reachedFrom(t *testing.T, start string) map[string]string {
	imports := map[string][]string{}
	for file, all := range sources(t) {
		imports[path.Dir(file)] = append(imports[path.Dir(file)], all...)
	}
	importer := map[string]string{start: ""}
	for open := []string{start}; len(open) > 0; open = open[1:] {
		for _, imported := range imports[open[0]] {
			dir := strings.TrimPrefix(imported, module+"/")
			if _, seen := importer[dir]; !seen {
				importer[dir], open = open[0], append(open, dir)
			}
		}
	}
	return importer
}

func TestRootPackage_Imports_LeaveOutWhatOnlyTheProgramNeeds(t *testing.T) {
	importer := reachedFrom(t, ".")
	if importer["github.com/jackc/pgx/v5"] == "" {
		t.Fatal("the search does not reach the driver of PostgreSQL")
	}
	unwanted := []string{
		"net/http/pprof", "flag", "os/signal", "internal/cli/...",
		"github.com/aws/...", "github.com/rabbitmq/...", "go.opentelemetry.io/otel/exporters/...",
	}
	for dir, by := range importer {
		if matches(dir, unwanted) {
			t.Errorf("an application that embeds the balancer links %s, through %s", dir, by)
		}
	}
}

func TestWorkerProgram_Imports_DoNotReachTheBalancer(t *testing.T) {
	importer := reachedFrom(t, "cmd/worker")
	if importer["worker"] == "" {
		t.Fatal("the search does not reach the worker's SDK")
	}
	for dir, by := range importer {
		if matches(dir, []string{"internal/core/balance/...", "internal/engine/...", "internal/store/...", "internal/api/..."}) {
			t.Errorf("cmd/worker links %s, through %s", dir, by)
		}
	}
}

// TestCore_Clock_IsNotUsed: time is an argument of the core. The core may calculate with
// package time, but must not read the clock or wait.
func TestCore_Clock_IsNotUsed(t *testing.T) {
	clocks := []string{"Now", "Since", "Until", "Sleep", "After", "AfterFunc", "NewTimer", "NewTicker", "Tick"}
	for file := range sources(t) {
		if !matches(path.Dir(file), []string{"internal/core/..."}) {
			continue
		}
		f, err := parser.ParseFile(token.NewFileSet(), filepath.Join(root, filepath.FromSlash(file)), nil, 0)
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
