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

func TestMakeInstall_PrefixAndDestdir_InstallsProgramsUnderTheirNames(t *testing.T) {
	testkit.Unix(t, "make and sh")
	testkit.Long(t)
	if _, err := exec.LookPath("make"); err != nil {
		t.Skip("SKIPPED: make is not installed")
	}
	root := t.TempDir()
	if out, err := exec.Command("make", "-C", "../../..", "install", "DESTDIR="+root, "PREFIX=/opt/x").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	files, err := os.ReadDir(filepath.Join(root, "opt/x/bin"))
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, f := range files {
		names = append(names, f.Name())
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
	if want := []string{"reparto", "reparto-adapter", "reparto-amqp", "reparto-balancer", "reparto-outbox", "reparto-worker"}; !slices.Equal(names, want) {
		t.Errorf("installed are %q, want %q", names, want)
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
