package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"reparto/internal/test/testkit"
)

var installedNames = []string{
	"reparto", "reparto-adapter", "reparto-amqp", "reparto-balancer", "reparto-outbox", "reparto-worker",
}

// installOlder writes a file of its own for each name, and starts the balancer's. They are copies of sh, which waits
// for its input.
func installOlder(t *testing.T, bin string) {
	t.Helper()
	run(t, "mkdir", "-p", bin)
	for _, name := range installedNames {
		run(t, "cp", "/bin/sh", filepath.Join(bin, name))
	}
	older := exec.CommandContext(t.Context(), filepath.Join(bin, "reparto-balancer"))
	older.Args[0] = "sh" // for BusyBox
	if _, err := older.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	if err := older.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = older.Wait() }) // the end of the test has killed it
}

func TestMakeInstall_OverAnOlderOneThatRuns_InstallsProgramsUnderTheirNames(t *testing.T) {
	testkit.Unix(t, "make and sh")
	testkit.Long(t)
	if _, err := exec.LookPath("make"); err != nil {
		t.Skip("SKIPPED: make is not installed")
	}
	root := filepath.Join(t.TempDir(), "my root")
	installOlder(t, filepath.Join(root, "opt/x/bin"))
	if out, err := exec.Command("make", "-C", "../../..", "install", "DESTDIR="+root, "PREFIX=/opt/x").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	checkOneCopy(t, filepath.Join(root, "opt/x/bin"), filepath.Join(root, "opt/x/bin/reparto"))
	page, err := os.ReadFile(filepath.Join(root, "opt/x/share/man/man1/reparto-balancer.1"))
	if err != nil || !strings.Contains(string(page), "legacy") {
		t.Errorf("the balancer's manual page lacks its flags: %v\n%s", err, page)
	}
	files, err := os.ReadDir(filepath.Join(root, "opt/x/bin"))
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, f := range files {
		names = append(names, f.Name())
		checkHelp(t, filepath.Join(root, "opt/x/bin", f.Name()), f.Name())
		out, err := exec.Command(filepath.Join(root, "opt/x/bin", f.Name()), "--version").Output()
		if err != nil || !strings.HasPrefix(string(out), f.Name()+" ") {
			t.Errorf("%s --version: %q, %v", f.Name(), out, err)
		}
		for _, form := range []string{"man/man1/%.1", "bash-completion/completions/%", "zsh/site-functions/_%", "fish/vendor_completions.d/%.fish"} {
			file := filepath.Join(root, "opt/x/share", strings.Replace(form, "%", f.Name(), 1))
			if text, err := os.ReadFile(file); err != nil || !strings.Contains(string(text), f.Name()) {
				t.Errorf("%s does not name its program: %v", file, err)
			}
		}
	}
	if !slices.Equal(names, installedNames) {
		t.Errorf("installed are %q, want %q", names, installedNames)
	}
	units, err := filepath.Glob("../../../deploy/systemd/reparto-*.service")
	if err != nil || len(units) == 0 {
		t.Fatal(units, err)
	}
	for _, unit := range units {
		text, err := os.ReadFile(unit)
		if err != nil {
			t.Fatal(err)
		}
		_, start, _ := strings.Cut(string(text), "\nExecStart=/usr/local/bin/")
		if program, _, _ := strings.Cut(start, " "); !slices.Contains(names, program) {
			t.Errorf("%s starts %q, which make install does not install", unit, program)
		}
	}
}
