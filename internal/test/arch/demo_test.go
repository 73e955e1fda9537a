package arch

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"reparto/internal/test/testkit"
)

// The demo is the README's first command, so a visitor waits while Go compiles each package that the demo imports.
func TestDemo_Dependencies_LeaveOutPebbleAndC(t *testing.T) {
	sources(t) // Go's test cache does not watch the files that go list reads
	const format = `{{if not .Standard}}{{.ImportPath}} {{len .CgoFiles}}{{end}}`
	list := exec.CommandContext(t.Context(), testkit.Program(t, "go"), "list", "-deps", "-f", format, "./cmd/demo")
	list.Dir, list.Stderr = root, t.Output()
	list.Env = append(os.Environ(), "CGO_ENABLED=1") // as on a machine with a C compiler; go list needs none
	out, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(out), "\ngoogle.golang.org/grpc 0\n") {
		t.Fatalf("the list lacks gRPC:\n%s", out)
	}
	unused := []string{
		"github.com/cockroachdb/...", // Pebble and its libraries
		"github.com/aws/...", "github.com/rabbitmq/...", "go.opentelemetry.io/otel/exporters/...",
	}
	for line := range strings.Lines(string(out)) {
		name, filesWithC, _ := strings.Cut(strings.TrimSpace(line), " ")
		if matches(name, unused) {
			t.Errorf("the demo compiles %s, which it never uses: let the programs that need it pass it in", name)
		}
		if filesWithC != "0" {
			t.Errorf("the demo compiles %s, which contains C", name)
		}
	}
}
