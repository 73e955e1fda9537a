package listen

import (
	"net"
	"os"
	"path/filepath"
	"testing"

	"reparto/internal/test/testkit"
)

func replaceListener(t *testing.T, address string) {
	t.Helper()
	testkit.Unix(t, "a duplicate of a socket that is in use")
	first, err := Open(address)
	if err != nil {
		t.Fatal(err)
	}
	kept := Keep(first)
	first.Close()
	conn, err := net.Dial(first.Addr().Network(), first.Addr().String())
	if err != nil {
		t.Fatalf("between two listeners: %v", err)
	}
	defer conn.Close()
	next, err := kept.Listen()
	if err != nil {
		t.Fatal(err)
	}
	kept.Pass(next)
	kept.Close()
	accepted, err := next.Accept()
	if err != nil {
		t.Fatal(err)
	}
	accepted.Close()
	next.Close()
}

func TestKeep_ListenerIsReplaced_RefusesNoConnection(t *testing.T) {
	replaceListener(t, "127.0.0.1:0")
}

func TestKeep_UnixSocket_EndsWithItsLastListener(t *testing.T) {
	path := filepath.Join(testkit.SocketDir(t), "s")
	replaceListener(t, "unix:"+path)
	if _, err := os.Stat(path); err == nil {
		t.Error("the file of the socket has outlasted its last listener")
	}
}
