//go:build unix

package embedded_test

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// goWithoutFileStore runs the go command with the build tag reparto_nofile. That is cheap, since the tag makes Go
// recompile only package filedriver and its importers.
func goWithoutFileStore(t *testing.T, verb string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", slices.Concat([]string{verb, "-tags=reparto_nofile"}, args)...)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return string(out)
}

func TestNoFileTag_Application_LacksPebbleAndRefusesOnlyADirectory(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	const source = "testdata/one_job.go"
	if strings.Contains(goWithoutFileStore(t, "list", "-deps", source), "github.com/cockroachdb/") {
		t.Error("the application still imports Pebble or its libraries")
	}
	program := filepath.Join(t.TempDir(), "application")
	goWithoutFileStore(t, "build", "-ldflags=-s", "-o", program, source)
	want := func(store string, code int, output string) {
		t.Helper()
		p := testkit.Start(t, exec.Command(program, store))
		if got := p.Exit(); got != code || !strings.Contains(p.Output(), output) {
			t.Errorf("with %s, it exits with %d; want %d and %q", store, got, code, output)
		}
	}

	dir := filepath.Join(t.TempDir(), "jobs")
	want("file:"+dir, 1, "the build tag reparto_nofile leaves out: build without that tag")
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the directory was created: %v", err)
	}
	want("memory:", 0, "result: 42")
	want(servers.SharedPostgres(t).Database(t), 0, "result: 42")
}

// The program reparto-balancer must compile with the tag reparto_nofile too. A developer may set that tag in GOFLAGS
// for an application, and Go then applies it to every build.
func TestNoFileTag_BalancerProgram_Compiles(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	goWithoutFileStore(t, "list", "-export", "../../../cmd/balancer") // compiles without the slow linking
}
