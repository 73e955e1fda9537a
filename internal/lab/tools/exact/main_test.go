package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// This tool patches the source of Go's runtime. The tests here give it made-up source, so that they pass with any
// version of Go. The CI stage "seeds" tests the patches on the installed Go.

func TestChangedFiles_UnfitToolchain_IsRefusedWithTheReason(t *testing.T) {
	root, cache := t.TempDir(), t.TempDir()
	for want, installed := range map[string]toolchain{
		"unknown version go1.99.0": {root, "go1.99.0", cache},
		"is in the module cache":   {filepath.Join(cache, "toolchain"), knownGo + ".1", cache},
		"runtime/proc.go has":      {root, knownGo + ".1", cache},
	} {
		_, err := installed.changedFiles()
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestApply_SeveralEdits_AddUpAndMustMatchTheirCounts(t *testing.T) {
	source, files := t.TempDir(), map[string]string{}
	for _, name := range []string{"a.go", "a_test.go"} {
		err := os.WriteFile(filepath.Join(source, name), []byte("func f() {\n\tg(g())\n}\n"), 0o600)
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, e := range []edit{begins("a.go", "f", "first()"), {"*.go", 2, `g\(`, "h("}} {
		if err := e.apply(source, files); err != nil {
			t.Fatal(err)
		}
	}
	if len(files) != 1 || files[filepath.Join(source, "a.go")] != "func f() { first();\n\th(h())\n}\n" {
		t.Errorf("got %q", files)
	}
	err := edit{"a.go", 1, `h\(`, "i("}.apply(source, files)
	if err == nil || !strings.Contains(err.Error(), "2 times, and not 1") {
		t.Errorf("an edit with a match too many returns %v", err)
	}
}
