//go:build unix

package secure

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"reparto/internal/host/secure/securetest"
	"reparto/internal/test/testkit"
)

// TestFiles_Pipe_IsReadOnce: if a pipe replaces a file, it is not read. If a file was a
// pipe at first, it is read again only once it is a regular file.
func TestFiles_Pipe_IsReadOnce(t *testing.T) {
	dir, ca := t.TempDir(), securetest.NewCA("CA")
	cert, key := ca.Issue(securetest.Leaf{Name: "first"}).Write(dir, "server")
	text, err := os.ReadFile(key)
	if err != nil {
		t.Fatal(err)
	}
	pipe := func(name string) {
		t.Helper()
		_ = os.Remove(name)
		if err := syscall.Mkfifo(name, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	pipe(key)
	go func() { _ = os.WriteFile(key, text, 0) }()
	var log testkit.Output
	f, err := openFiles(t.Context(), cert, key, "", log.Logger(slog.LevelInfo))
	if err != nil {
		t.Fatal(err)
	}
	before := f.current()
	if f.current() != before || strings.Contains(log.String(), "can't be used") {
		t.Errorf("it is read again:\n%s", &log)
	}
	second := ca.Issue(securetest.Leaf{Name: "second"})
	_ = os.Remove(key)
	second.Write(dir, "server")
	if got := f.current(); got.cert.Leaf.Subject.CommonName != "second" {
		t.Errorf("in force is %v", got.cert.Leaf.Subject)
	}
	pipe(filepath.Join(dir, "server.pem"))
	if got := f.current(); got.cert.Leaf.Subject.CommonName != "second" {
		t.Errorf("in force is %v", got.cert.Leaf.Subject)
	}
	if !strings.Contains(log.String(), "server.pem: is no regular file") {
		t.Errorf("the log has\n%s", &log)
	}
}

func TestOpen_EndlessFile_IsAnErrorAtOnce(t *testing.T) {
	ca := securetest.NewCA("CA")
	cert, key := ca.Issue(securetest.Leaf{}).Write(t.TempDir(), "server")
	for _, o := range []Options{
		{Cert: "/dev/zero", Key: key}, {Cert: cert, Key: "/dev/zero"}, {Cert: cert, Key: key, ClientCA: "/dev/zero"},
	} {
		if _, err := Open(t.Context(), o, nil); err == nil || !strings.Contains(err.Error(), "/dev/zero: is larger than 1 MiB") {
			t.Errorf("%+v: %v", o, err)
		}
	}
}
