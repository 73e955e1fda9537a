// Package servers starts the real servers that tests need, and stops them afterwards.
//
//	url := servers.SharedPostgres(t).Database(t) // an empty database for this test
//
//	p := servers.NewPostgres(t) // a server for this test alone, which it may stop
//	p.Kill(t)
//	p.Start(t)
//
//	r := servers.SharedRabbitMQ(t) // connect to r.URL("")
//
// A test is skipped if the server is not installed, and fails if REPARTO_TEST_NEED lists
// it.
package servers

import (
	"errors"
	"os"
	"os/user"
	"runtime"
	"slices"
	"strconv"
	"strings"
)

// ErrNotInstalled means that a server's programs are not on this machine.
var ErrNotInstalled = errors.New("not installed")

// T has the methods of *testing.T and *testing.B that this package needs.
type T interface {
	Helper()
	Cleanup(f func())
	Skipf(format string, args ...any)
	Fatalf(format string, args ...any)
}

// missing skips the test, or fails it if REPARTO_TEST_NEED lists the program.
func missing(t T, program string) {
	t.Helper()
	if slices.Contains(strings.Split(os.Getenv("REPARTO_TEST_NEED"), ","), program) {
		t.Fatalf("%s is not installed, and REPARTO_TEST_NEED lists it", program)
	}
	if runtime.GOOS == "windows" {
		t.Skipf("SKIPPED: it needs Unix, to start %s", program)
	}
	t.Skipf("SKIPPED: %s is not installed", program)
}

// giveTo makes a user the owner of a directory.
func giveTo(name, dir string) error {
	u, err := user.Lookup(name)
	if err != nil {
		return err
	}
	uid, err := strconv.Atoi(u.Uid)
	if err != nil {
		return err
	}
	return os.Chown(dir, uid, -1)
}
