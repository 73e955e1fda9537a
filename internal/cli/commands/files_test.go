package commands

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"reparto/internal/cli"
	"reparto/internal/test/testkit"
)

func TestSubmit_PayloadFromFile_IsOneTaskAndItsResultIsUnchanged(t *testing.T) {
	b := startBalancer(t, nil)
	content := "two\nlines\r\n\x00\xff without an end"
	in, out := filepath.Join(t.TempDir(), "in"), filepath.Join(t.TempDir(), "out")
	if err := os.WriteFile(in, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{{"--file", in}, {"--payload", "@" + in}, {"--file", "-"}} {
		code, stdout, stderr := submit(t, b, content, append(args, "-o", out, "echo")...)
		got, err := os.ReadFile(out)
		if code != cli.OK || stdout+stderr != "" || err != nil || string(got) != content {
			t.Errorf("%q: exit code %d, stdout %q, stderr %q, file %q, %v", args, code, stdout, stderr, got, err)
		}
		code, stdout, stderr = submit(t, b, content, append(args, "-o", "-", "echo")...)
		if code != cli.OK || stdout != content || stderr != "" {
			t.Errorf("%q to standard output: exit code %d, stdout %q, stderr %q", args, code, stdout, stderr)
		}
	}
	code, stdout, stderr := submit(t, b, "", "--payload", "-", "--file", in, "--payload", "c", "echo")
	if want := "-\n" + content + "\nc\n"; code != cli.OK || stdout != want || stderr != "" {
		t.Errorf("several: exit code %d, stdout %q, stderr %q; want %q", code, stdout, stderr, want)
	}
}

func TestSubmit_WrongFiles_IsWrongUsage(t *testing.T) {
	b := startBalancer(t, nil)
	large := filepath.Join(t.TempDir(), "large")
	if err := os.WriteFile(large, make([]byte, maxLine+1), 0o600); err != nil {
		t.Fatal(err)
	}
	for want, args := range map[string][]string{
		testkit.ErrorText(syscall.ENOENT): {"--file", large + ".missing", "echo"},
		"more than 4194304 bytes":         {"--file", large, "--file", large, "echo"},
		"take the place of PAYLOAD":       {"--payload", "a", "echo", "b"},
		"of a single task":                {"-o", "-", "echo", "a", "b"},
		"a single task: give":             {"-o", "-", "echo", "-"},
		"overwrite the payload":           {"--file", large, "-o", large, "echo"},
		"-o: open":                        {"-o", "/nowhere/f", "echo", "a"},
		"leave out --output json":         {"-o", "-", "--output", "json", "echo", "a"},
		"name of the file is empty":       {"--payload", "@", "echo"},
	} {
		code, stdout, stderr := submit(t, b, "", args...)
		if code != cli.Usage || stdout != "" || !strings.Contains(stderr, want) {
			t.Errorf("%q: exit code %d, stdout %q, stderr %q; want %q", args, code, stdout, stderr, want)
		}
	}
}

func TestSubmit_FileTooLargeWithoutBlobStore_SaysSo(t *testing.T) {
	b := startBalancer(t, nil)
	large := filepath.Join(t.TempDir(), "large")
	if err := os.WriteFile(large, make([]byte, maxLine+1), 0o600); err != nil {
		t.Fatal(err)
	}
	code, _, stderr := submit(t, b, "", "--file", large, "echo")
	if code != cli.Failed || !strings.Contains(stderr, "at most 3145728; raise its --max-payload; with --blobs") {
		t.Errorf("exit code %d, stderr %q", code, stderr)
	}
}

func TestEnqueue_File_IsOneTask(t *testing.T) {
	b := startBalancer(t, nil)
	file := filepath.Join(t.TempDir(), "payload")
	if err := os.WriteFile(file, []byte("two\nlines"), 0o600); err != nil {
		t.Fatal(err)
	}
	b.want(t, cli.OK, "two\nlines\n-\n", "enqueue", "--wait", "--file", file, "--payload", "-", "echo")
	b.want(t, cli.Usage, ".*overwrite the payload.*", "enqueue", "--file", file, "-o", file, "echo")
	b.want(t, cli.Usage, ".*take the place of PAYLOAD.*", "enqueue", "--file", file, "echo", "x")
}
