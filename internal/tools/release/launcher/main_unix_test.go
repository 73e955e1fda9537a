//go:build unix

package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	_ "reparto/internal/test/testkit/surroundings" // the same on every machine
)

const asLauncher = "LAUNCHER_TEST_MAIN"

func TestMain(m *testing.M) {
	if os.Getenv(asLauncher) != "" {
		main()
	}
	m.Run()
}

// install copies this test's binary under a name into a new directory, whose path has a space.
func install(t *testing.T, name string) string {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	data, err := os.ReadFile(self)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "my project", name)
	if err := os.Mkdir(filepath.Dir(path), 0o750); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, data, 0o755); err != nil {
		t.Fatal(err)
	}
	return path
}

// start runs a launcher to its end.
func start(t *testing.T, path string, args ...string) (*exec.Cmd, string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), path, args...)
	cmd.Env = append(os.Environ(), asLauncher+"=1")
	cmd.Stdin = strings.NewReader("input\n")
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return cmd, string(bytes.TrimSpace(out))
}

func TestLauncher_DirectlyOrByALink_BecomesTheProgram(t *testing.T) {
	launcher := install(t, "reparto-balancer")
	const script = "#!/bin/sh\nread line; echo \"$$ $line [$1] [$2] $#\"; exit 3\n"
	if err := os.WriteFile(filepath.Join(filepath.Dir(launcher), "reparto"), []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	link := filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(launcher, link); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{launcher, link} {
		cmd, said := start(t, path, "two  words", "")
		want := fmt.Sprintf("%d input [two  words] [] 2", cmd.Process.Pid)
		if code := cmd.ProcessState.ExitCode(); code != 3 || said != want {
			t.Errorf("%s: exit code %d, %q, want 3, %q", path, code, said, want)
		}
	}
}

// The name chooses the server, and a user's link may have any name.
func TestLauncher_ByALinkOfAnotherName_PassesItsOwnName(t *testing.T) {
	launcher, link := install(t, "reparto-balancer"), filepath.Join(t.TempDir(), "queue")
	program := filepath.Join(filepath.Dir(launcher), "reparto")
	if err := errors.Join(os.Symlink("/bin/sh", program), os.Symlink(launcher, link)); err != nil {
		t.Fatal(err)
	}
	if _, name := start(t, link, "-c", `echo "$0"`); filepath.Base(name) != "reparto-balancer" {
		t.Errorf("the program has the name %q", name)
	}
}

func TestLauncher_WithoutTheProgram_SaysWhatToCopy(t *testing.T) {
	for name, reason := range map[string]string{"reparto-balancer": "no such file", "reparto": "the launcher itself"} {
		cmd, said := start(t, install(t, name))
		explained := strings.Contains(said, "my project/reparto: ") && strings.Contains(said, reason)
		if code := cmd.ProcessState.ExitCode(); code != notStarted || !explained {
			t.Errorf("%s: exit code %d, %q", name, code, said)
		}
	}
}
