package listen

import (
	"net"
	"os"
	"path/filepath"
	"testing"
)

func TestKeep_ListenerIsReplaced_RefusesNoConnection(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	for _, address := range []string{"127.0.0.1:0", "unix:" + path} {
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
	if _, err := os.Stat(path); err == nil {
		t.Error("the file of the socket has outlasted its last listener")
	}
}
