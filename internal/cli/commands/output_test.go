package commands

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"reparto/internal/cli"
	"reparto/internal/test/testkit"
)

func wantOnly(t *testing.T, name, content string, files int) {
	t.Helper()
	got, err := os.ReadFile(name)
	beside, _ := os.ReadDir(filepath.Dir(name))
	if err != nil || string(got) != content || len(beside) != files {
		t.Errorf("the file has %q, %v, among %v; want %q and %d files", got, err, beside, content, files)
	}
}

func TestOutputFile_NoResult_StaysAsItWas(t *testing.T) {
	b := startBalancer(t, nil)
	out := filepath.Join(t.TempDir(), "out")
	b.want(t, cli.OK, ``, "submit", "-o", out, "echo", "report")
	b.want(t, cli.OK, `idle\n`, "enqueue", "--id", "idle", "nobody", "x")
	b.want(t, cli.Failed, `task 1: invalid.*`, "submit", "-o", out, "sum", "x")
	b.want(t, cli.Failed, `.*invalid.*`, "enqueue", "-o", out, "sum", "x")
	b.want(t, cli.Failed, `.+`, "wait", "-o", out, "mistyped")
	b.want(t, cli.Failed, `.+`, "wait", "-o", out, "--timeout", "1ms", "idle")
	b.want(t, cli.Usage, `.*`+testkit.ErrorText(syscall.ENOENT)+`.*`, "submit", "-o", out, "--file", out+".missing", "echo")
	wantOnly(t, out, "report", 1)
	b.want(t, cli.Usage, `.*-o: open .+[/\\]none[/\\]out: .+`, "submit", "-o", filepath.Join(filepath.Dir(out), "none", "out"), "echo", "x")
}

func TestWriteOutput_ExistingFile_KeepsItsModeAndLinks(t *testing.T) {
	testkit.Unix(t, "modes and symbolic links")
	dir := t.TempDir()
	name, link := filepath.Join(dir, "out"), filepath.Join(dir, "link")
	if err := errors.Join(os.WriteFile(name, []byte("old"), 0o600), os.Symlink("out", link)); err != nil {
		t.Fatal(err)
	}
	write := func(name, content string, result error) {
		t.Helper()
		err := writeOutput(name, func(w io.Writer) error {
			_, err := io.WriteString(w, content)
			return errors.Join(err, result)
		})
		if !errors.Is(err, result) {
			t.Fatal(err)
		}
	}
	write(link, "a part", io.ErrUnexpectedEOF)
	wantOnly(t, name, "old", 2)
	write(link, "through the link", nil)
	wantOnly(t, name, "through the link", 2)
	write(name, "new", nil)
	wantOnly(t, link, "new", 2)
	if info, err := os.Stat(name); err != nil || info.Mode() != 0o600 {
		t.Errorf("the file is now %v, %v", info, err)
	}
}
