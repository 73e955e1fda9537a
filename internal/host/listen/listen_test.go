package listen

import (
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"go.uber.org/goleak"

	"reparto/internal/host/errno"
	"reparto/internal/test/testkit"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func open(t *testing.T, address string) net.Listener {
	t.Helper()
	l, err := Open(address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

func TestCheck_Addresses(t *testing.T) {
	for address, good := range map[string]bool{
		"localhost:9090": true, ":9090": true, "[::1]:0": true, "0.0.0.0:http": true, "unix:/run/x.sock": true, "unix:///run/x.sock": true, "unix:x.sock": true,
		"": false, "9090": false, "localhost": false, "localhost:": false, "localhost:70000": false, "localhost:no-such-port": false, "a b:1": false,
		"unix:": false, "unix://": false, "unix:@abstract": false, "/run/x.sock": false, "http://localhost:9090": false,
	} {
		if err := Check(address); (err == nil) != good {
			t.Errorf("%q: %v", address, err)
		}
	}
}

func TestOpen_Socket_HasItsModeAndIsRemovedAtClose(t *testing.T) {
	path := filepath.Join(testkit.SocketDir(t), "s")
	for _, address := range []string{"unix:" + path, "unix://" + path} {
		l := open(t, address)
		info, err := os.Stat(path)
		if err != nil || info.Mode().Perm() != SocketMode {
			t.Errorf("%v, %v", info, err)
		}
		if err := l.Close(); err != nil || exists(path) {
			t.Errorf("after Close (%v) the file is still there: %v", err, exists(path))
		}
	}
}

func TestOpen_StaleSocket_IsReplaced(t *testing.T) {
	path := filepath.Join(testkit.SocketDir(t), "s")
	l := open(t, "unix:"+path)
	l.(*net.UnixListener).SetUnlinkOnClose(false) // as if the program had been killed
	_ = l.Close()
	if !exists(path) {
		t.Fatal("there is no stale file")
	}
	open(t, "unix:"+path)
	conn, err := net.Dial("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	_ = conn.Close()
}

func TestOpen_PathInUse_IsAnError(t *testing.T) {
	dir := testkit.SocketDir(t)
	open(t, "unix:"+dir+"/live")
	if err := os.WriteFile(dir+"/file", []byte("data"), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{"live": "another program listens there", "file": "the file is no socket"} {
		_, err := Open("unix:" + dir + "/" + name)
		_, network := errors.AsType[*net.OpError](err)
		if !network || !errno.Is(err, syscall.EADDRINUSE) || !strings.Contains(err.Error(), dir+"/"+name) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", name, err)
		}
		if !exists(dir + "/" + name) {
			t.Errorf("%s was removed", name)
		}
	}
}

func TestOpen_LongPath_IsAnErrorThatSaysSo(t *testing.T) {
	_, err := Open("unix:" + testkit.SocketDir(t) + "/" + strings.Repeat("x", 150))
	if err == nil || !strings.Contains(err.Error(), "too long") {
		t.Error(err)
	}
}

func TestOpen_TCP_Listens(t *testing.T) {
	if l := open(t, "127.0.0.1:0"); l.Addr().Network() != "tcp" {
		t.Errorf("it listens at %v", l.Addr())
	}
}

func TestLiteral_Addresses(t *testing.T) {
	for address, want := range map[string]string{
		"": "", "localhost:1": "", "balancer.example:1": "", ":1": "[::]:0", "0.0.0.0:1": "0.0.0.0:0", "[::1]:1": "[::1]:0", "unix:/run/x": "/run/x",
	} {
		got := ""
		if a := Literal(address); a != nil {
			got = a.String()
		}
		if got != want {
			t.Errorf("%q: %q, want %q", address, got, want)
		}
	}
}
