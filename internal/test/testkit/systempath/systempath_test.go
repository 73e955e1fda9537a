//go:build unix

package systempath

import (
	"fmt"
	"os"
	"os/exec"
	"testing"
)

const childVariable = "REPARTO_TEST_PRINTS_PATH"

func TestMain(m *testing.M) {
	if os.Getenv(childVariable) != "" {
		fmt.Print(os.Getenv("PATH"), " cgo=", os.Getenv("CGO_ENABLED"))
		return
	}
	m.Run()
}

func TestImport_PathWithoutAShell_GetsTheSystemsDirectories(t *testing.T) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	empty := t.TempDir()
	for given, want := range map[string]string{
		empty:           empty + ":/usr/bin:/bin cgo=0",
		"":              "/usr/bin:/bin cgo=0",
		empty + ":/bin": empty + ":/bin cgo=",
	} {
		child := exec.CommandContext(t.Context(), self)
		child.Env = append(os.Environ(), childVariable+"=1", "PATH="+given, "CGO_ENABLED=")
		got, err := child.Output()
		if err != nil || string(got) != want {
			t.Errorf("PATH=%s became %q (%v), want %q", given, got, err, want)
		}
	}
}
