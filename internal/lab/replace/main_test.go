//go:build unix

// Package replace tests deploys: it replaces real balancer processes while an application in each SDK's language runs
// jobs. Its tests count the jobs that start a second time. Its benchmark measures the figures in
// docs/operate/deploys.md.
package replace

import (
	"fmt"
	"os"
	"testing"

	"reparto/internal/test/testkit"
)

var binaries = testkit.Binaries{Programs: []string{"balancer"}}

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && roles[os.Args[1]] != nil {
		if err := playRole(os.Args[1], os.Args[2:]); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	testkit.Overlap(4)
	code := m.Run()
	binaries.Remove()
	os.Exit(code)
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
