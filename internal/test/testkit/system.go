package testkit

import (
	"fmt"
	"io/fs"
	"net"
	"os"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"reparto/internal/host/errno"
)

// IsUnix is false on Windows. Use it where one case of a test needs Unix.
const IsUnix = runtime.GOOS != "windows"

// Unix skips the test on Windows. `what` names the feature that the test needs, such as "sh" or "symbolic links".
func Unix(t testing.TB, what string) {
	t.Helper()
	if !IsUnix {
		t.Skipf("SKIPPED: it needs Unix, for %s", what)
	}
}

// Linux skips the test on other systems. `what` names the feature that the test needs, such as "/proc".
func Linux(t testing.TB, what string) {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skipf("SKIPPED: it needs Linux, for %s", what)
	}
}

// HasMode reports whether a file has these permissions. It returns true on Windows, where files have no such mode.
func HasMode(file fs.FileInfo, mode fs.FileMode) bool {
	return !IsUnix || file.Mode().Perm() == mode
}

// SocketDir is like t.TempDir, but returns a path that is short enough for Unix sockets. macOS limits a socket's path
// to 103 bytes, and the path of its default temporary directory already takes 48. On Windows, SocketDir skips the test.
func SocketDir(t testing.TB) string {
	t.Helper()
	Unix(t, "its sockets")
	dir, err := os.MkdirTemp("/tmp", "reparto-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}

// Loopback checks that the machine has the loopback address ip, such as 127.0.0.2. If not, it calls Missing, which
// skips or fails the test. By default, macOS has only 127.0.0.1.
func Loopback(t testing.TB, ip string) {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", net.JoinHostPort(ip, "0"))
	if err != nil {
		Missing(t, ip, err)
	}
	if err := listener.Close(); err != nil {
		t.Fatal(err)
	}
}

// ErrorText returns this system's message for a Unix error number, such as syscall.ECONNREFUSED. Windows has separate
// messages for a missing file and a missing directory; for ENOENT, ErrorText returns the first.
func ErrorText(unix syscall.Errno) string {
	forms := errno.Forms(unix)
	if len(forms) > 1 {
		return forms[1].Error()
	}
	return unix.Error()
}

// LinuxErrnos replaces this system's error numbers in a log, as in "[Errno 61]", with those of Linux, so that one
// expected text fits every system.
func LinuxErrnos(log string) string {
	for unix, linux := range map[syscall.Errno]int{syscall.ECONNREFUSED: 111, syscall.ECONNRESET: 104, syscall.EPIPE: 32} {
		for _, form := range errno.Forms(unix) {
			log = strings.ReplaceAll(log, fmt.Sprintf("[Errno %d]", int(form)), fmt.Sprintf("[Errno %d]", linux))
		}
	}
	return log
}

// SetHome makes dir the user's home directory until the test ends.
func SetHome(t testing.TB, dir string) {
	t.Helper()
	t.Setenv("HOME", dir)
	t.Setenv("USERPROFILE", dir)
}

// NextTick waits until the system clock has advanced, so that the next event gets a later timestamp than the last. On
// Windows, the clock advances in steps of up to 16 ms.
func NextTick() {
	began := time.Now()
	for time.Since(began) == 0 || time.Now().UnixNano() == began.UnixNano() {
		time.Sleep(time.Microsecond)
	}
}
