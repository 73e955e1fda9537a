package errno

import (
	"errors"
	"net"
	"os"
	"syscall"
	"testing"

	"reparto/internal/test/testkit/freeport"
)

func wantOnly(t *testing.T, err error, want syscall.Errno) {
	t.Helper()
	for _, unix := range []syscall.Errno{syscall.ECONNREFUSED, syscall.ECONNRESET, syscall.EPIPE} {
		if got := Is(err, unix); got != (unix == want) {
			t.Errorf("Is(%q, %q) is %v", err, unix, got)
		}
	}
}

func TestIs_NothingListens_IsRefused(t *testing.T) {
	address, err := freeport.Find()
	if err != nil {
		t.Fatal(err)
	}
	_, err = new(net.Dialer).DialContext(t.Context(), "tcp", address)
	wantOnly(t, err, syscall.ECONNREFUSED)
}

func TestIs_PeerAborts_IsReset(t *testing.T) {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	peer, err := listener.AcceptTCP()
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(peer.SetLinger(0), peer.Close()); err != nil {
		t.Fatal(err)
	}
	_, err = conn.Read(make([]byte, 1))
	wantOnly(t, err, syscall.ECONNRESET)
}

func TestIs_ReaderHasClosed_IsBrokenPipe(t *testing.T) {
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()
	if err := reader.Close(); err != nil {
		t.Fatal(err)
	}
	_, err = writer.WriteString("text")
	wantOnly(t, err, syscall.EPIPE)
}
