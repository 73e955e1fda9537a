package secure

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"reparto/internal/host/secure/securetest"
	"reparto/internal/test/testkit"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestFiles_Change_AreReloaded(t *testing.T) {
	dir, ca := t.TempDir(), securetest.NewCA("CA")
	first := ca.Issue(securetest.Leaf{Name: "first"})
	cert, key := first.Write(dir, "server")
	var log testkit.Output
	f, err := openFiles(t.Context(), cert, key, securetest.Write(dir, "ca.pem", ca.PEM), log.Logger(slog.LevelInfo))
	if err != nil {
		t.Fatal(err)
	}
	before := f.current()
	if f.current() != before {
		t.Error("files that did not change are read again")
	}
	second := ca.Issue(securetest.Leaf{Name: "second"})
	securetest.Write(dir, "server.pem", second.Cert)
	if got := f.current(); got != before {
		t.Error("a certificate is in force whose key is not there yet")
	}
	if n := strings.Count(log.String(), "can't be used"); n != 1 || !strings.Contains(log.String(), cert) {
		t.Errorf("a pair that does not match is told %d times:\n%s", n, &log)
	}
	f.current()
	if n := strings.Count(log.String(), "can't be used"); n != 1 {
		t.Errorf("it is told again without a change:\n%s", &log)
	}
	securetest.Write(dir, "server.key", second.Key)
	if got := f.current(); got.cert.Leaf.Subject.CommonName != "second" {
		t.Errorf("in force is %v", got.cert.Leaf.Subject)
	}
	if !strings.Contains(log.String(), `msg="certificate in force"`) || !strings.Contains(log.String(), "subject=CN=second") && !strings.Contains(log.String(), `subject="CN=second"`) {
		t.Errorf("the log does not tell of the new one:\n%s", &log)
	}
	other := securetest.NewCA("other")
	securetest.Write(dir, "ca.pem", append(append([]byte{}, ca.PEM...), other.PEM...))
	if got := f.current(); got.count != 2 {
		t.Errorf("the CA file has %d certificates", got.count)
	}
}

func TestFiles_InvalidChange_KeepsOldContents(t *testing.T) {
	dir, ca := t.TempDir(), securetest.NewCA("CA")
	cert, key := ca.Issue(securetest.Leaf{}).Write(dir, "server")
	caFile := securetest.Write(dir, "ca.pem", ca.PEM)
	for name, breaks := range map[string]func(){
		"certificate gone":  func() { _ = os.Remove(cert) },
		"certificate empty": func() { securetest.Write(dir, "server.pem", nil) },
		"key is no key":     func() { securetest.Write(dir, "server.key", []byte("nothing")) },
		"CA empty":          func() { securetest.Write(dir, "ca.pem", []byte("\n")) },
		"one CA broken": func() {
			securetest.Write(dir, "ca.pem", append(append([]byte{}, ca.PEM...), "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"...))
		},
	} {
		t.Run(name, func(t *testing.T) {
			good := ca.Issue(securetest.Leaf{})
			good.Write(dir, "server")
			securetest.Write(dir, "ca.pem", ca.PEM)
			var log testkit.Output
			f, err := openFiles(t.Context(), cert, key, caFile, log.Logger(slog.LevelInfo))
			if err != nil {
				t.Fatal(err)
			}
			before := f.current()
			breaks()
			if f.current() != before || !strings.Contains(log.String(), "level=WARN") || !strings.Contains(log.String(), dir) {
				t.Errorf("log:\n%s", &log)
			}
			if _, err := openFiles(t.Context(), cert, key, caFile, nil); err == nil || !strings.Contains(err.Error(), dir) {
				t.Errorf("at the start the error is %v, and should name the file", err)
			}
			good.Write(dir, "server")
			securetest.Write(dir, "ca.pem", ca.PEM)
			for range 2 {
				f.current()
			}
			if strings.Count(log.String(), `"TLS files can be used again"`) != 1 {
				t.Errorf("that all is well again is not told once:\n%s", &log)
			}
		})
	}
}

func TestOpenFiles_ExpiredCertificate_Warns(t *testing.T) {
	dir, ca := t.TempDir(), securetest.NewCA("CA")
	for want, leaf := range map[string]securetest.Leaf{
		"has expired":      {NotAfter: time.Now().Add(-time.Minute)},
		"is not valid yet": {NotBefore: time.Now().Add(time.Minute)},
	} {
		var log testkit.Output
		cert, key := ca.Issue(leaf).Write(dir, "server")
		if _, err := openFiles(t.Context(), cert, key, "", log.Logger(slog.LevelInfo)); err != nil || !strings.Contains(log.String(), "level=WARN") || !strings.Contains(log.String(), want) {
			t.Errorf("%v, log:\n%s", err, &log)
		}
	}
}

func TestWatch_FilesChange_LogsIt(t *testing.T) {
	dir, ca := t.TempDir(), securetest.NewCA("CA")
	synctest.Test(t, func(t *testing.T) {
		cert, key := ca.Issue(securetest.Leaf{}).Write(dir, "server")
		var log testkit.Output
		f, err := openFiles(t.Context(), cert, key, "", log.Logger(slog.LevelInfo))
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { f.watch(ctx); close(done) }()
		if err := os.Remove(filepath.Join(dir, "server.key")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		synctest.Wait()
		if strings.Count(log.String(), "can't be used") != 1 {
			t.Errorf("log:\n%s", &log)
		}
		cancel()
		<-done
	})
}

func TestOpenFiles_KeyReadableByAll_Warns(t *testing.T) {
	dir, ca := t.TempDir(), securetest.NewCA("CA")
	cert, key := ca.Issue(securetest.Leaf{}).Write(dir, "server")
	for _, c := range []struct {
		mode os.FileMode
		want int
	}{{0o600, 0}, {0o644, 1}} {
		if err := os.Chmod(key, c.mode); err != nil {
			t.Fatal(err)
		}
		var log testkit.Output
		if _, err := openFiles(t.Context(), cert, key, "", log.Logger(slog.LevelInfo)); err != nil {
			t.Fatal(err)
		}
		if n := strings.Count(log.String(), "can use the secret in a file"); n != c.want && runtime.GOOS != "windows" {
			t.Errorf("mode %v: %d warnings, want %d:\n%s", c.mode, n, c.want, &log)
		}
	}
}
