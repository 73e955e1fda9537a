package main

import (
	"os"
	"path/filepath"
	"testing"
)

func TestRename_WritesThePathWhereAPackageIsNamed(t *testing.T) {
	files := map[string][2]string{
		"go.mod":             {"module reparto\n\ngo 1.26.0\n", "module example.com/you/reparto\n\ngo 1.26.0\n"},
		"internal/x/go.mod":  {"module reparto/internal/x\n\nrequire (\n\treparto v0.0.0\n)\n\nreplace reparto => ../..\n", "module example.com/you/reparto/internal/x\n\nrequire (\n\texample.com/you/reparto v0.0.0\n)\n\nreplace example.com/you/reparto => ../..\n"},
		"a.go":               {"package a\n\nimport (\n\t\"reparto/client\"\n\n\t\"github.com/spf13/reparto/client\"\n)\n\n// reparto/worker\nvar v = \"reparto/v1/task.proto /etc/reparto/worker.yaml reparto/internal/...\"\n", "package a\n\nimport (\n\t\"example.com/you/reparto/client\"\n\n\t\"github.com/spf13/reparto/client\"\n)\n\n// example.com/you/reparto/worker\nvar v = \"reparto/v1/task.proto /etc/reparto/worker.yaml example.com/you/reparto/internal/...\"\n"},
		"root.go":            {"package a\n\nimport \"reparto\"\n", "package a\n\nimport \"example.com/you/reparto\"\n"},
		"sorted.go":          {"package a\n\nimport (\n\t\"fmt\"\n\t\"reparto/client\"\n)\n", "package a\n\nimport (\n\t\"example.com/you/reparto/client\"\n\t\"fmt\"\n)\n"},
		"proto/task.proto":   {"package reparto.v1;\noption go_package = \"reparto/gen/reparto/v1;repartov1\";\n", "package reparto.v1;\noption go_package = \"example.com/you/reparto/gen/reparto/v1;repartov1\";\n"},
		"build.sh":           {"go build -X reparto/internal/cli.version=1 reparto/cmd/...\n", "go build -X example.com/you/reparto/internal/cli.version=1 example.com/you/reparto/cmd/...\n"},
		"python/task_pb2.py": {"b'Z reparto/gen/reparto/v1'\n", "b'Z reparto/gen/reparto/v1'\n"},
		"binary":             {"\x00 reparto/client", "\x00 reparto/client"},
	}
	root := t.TempDir()
	for name, f := range files {
		p := filepath.Join(root, filepath.FromSlash(name))
		if err := os.MkdirAll(filepath.Dir(p), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(p, []byte(f[0]), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	check := func(path string, want int) {
		t.Helper()
		if n, err := rename(root, path); err != nil || n != want {
			t.Fatalf("%d files changed, error %v; want %d", n, err, want)
		}
	}
	check("example.com/you/reparto", len(files)-2)
	for name, f := range files {
		if got, err := os.ReadFile(filepath.Join(root, filepath.FromSlash(name))); err != nil || string(got) != f[1] {
			t.Errorf("%s is\n%s(%v), want\n%s", name, got, err, f[1])
		}
	}
	check("example.com/you/reparto", 0)
	check("example.com/they/tasks", len(files)-2)
}

func TestRun_InvalidPath_ChangesNothing(t *testing.T) {
	for _, path := range []string{"", "reparto", "example.com/a b", "https://example.com/x"} {
		if err := run(t.TempDir(), path); err == nil {
			t.Errorf("%q was accepted", path)
		}
	}
}
