package listen

import (
	"io"
	"net"
	"testing"
)

func TestDelivered_PeerHasAnswered_CountsWhatItHasGot(t *testing.T) {
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	peer, err := new(net.Dialer).DialContext(t.Context(), "tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer peer.Close()
	c, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	before, data := Delivered(c), make([]byte, 1000)
	for _, ends := range [][2]net.Conn{{c, peer}, {peer, c}} { // the answer carries the acknowledgement
		if _, err := ends[0].Write(data); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(ends[1], data); err != nil {
			t.Fatal(err)
		}
	}
	if got := Delivered(c) - before; got != 1000 || Delivered(nil) != 0 {
		t.Errorf("got %d bytes, and %d without a connection", got, Delivered(nil))
	}
}
