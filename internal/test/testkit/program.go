package testkit

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// Program returns the path of an installed program that the test needs. If it is
// missing, see Missing.
func Program(t testing.TB, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		Missing(t, name, err)
	}
	return path
}

// Missing ends a test because this machine lacks something that the test needs. It skips
// the test, or fails it if REPARTO_TEST_NEED lists the name.
func Missing(t testing.TB, name string, why error) {
	t.Helper()
	if slices.Contains(strings.Split(os.Getenv("REPARTO_TEST_NEED"), ","), name) {
		t.Fatalf("REPARTO_TEST_NEED lists %s, but it can't be used: %v", name, why)
	}
	t.Skipf("SKIPPED: %s can't be used: %v", name, why)
}
