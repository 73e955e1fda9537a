package main

import (
	"bytes"
	"encoding/binary"
	"net"
	"slices"
	"testing"

	"reparto/internal/lab/bench/peers/gearman"
)

// wire is a connection that stores the written data.
type wire struct {
	net.Conn
	bytes.Buffer
}

func (w *wire) Write(b []byte) (int, error) { return w.Buffer.Write(b) }
func (w *wire) Read(b []byte) (int, error)  { return w.Buffer.Read(b) }

// requests returns the kinds of the packets written since the last call.
func (w *wire) requests() (kinds []gearman.Kind) {
	for w.Len() > 0 {
		h := w.Next(12)
		kinds = append(kinds, gearman.Kind(binary.BigEndian.Uint32(h[4:])))
		w.Next(int(binary.BigEndian.Uint32(h[8:])))
	}
	return kinds
}

// A worker goes to sleep only after all its requests came back empty. When it wakes up,
// it sends as many requests as its limit allows.
func TestGrabber_AllRequestsEmpty_Sleeps(t *testing.T) {
	out := &wire{}
	w := &grabber{conn: gearman.NewConn(out), most: 3}
	w.grab()
	const grab, complete, sleep = gearman.GrabJob, gearman.WorkComplete, gearman.PreSleep
	assign := gearman.Packet{Kind: gearman.JobAssign, Body: []byte("H:1\x00echo\x00x")}
	for i, step := range []struct {
		packet gearman.Packet
		want   []gearman.Kind
	}{
		{assign, []gearman.Kind{grab, grab, grab, complete, grab}},
		{gearman.Packet{Kind: gearman.NoJob}, nil},
		{gearman.Packet{Kind: gearman.NoJob}, nil},
		{gearman.Packet{Kind: gearman.NoJob}, []gearman.Kind{sleep}},
		{gearman.Packet{Kind: gearman.Noop}, []gearman.Kind{grab, grab, grab}},
		{gearman.Packet{Kind: gearman.Noop}, nil},
		{assign, []gearman.Kind{complete, grab}},
	} {
		if err := w.take(step.packet); err != nil {
			t.Fatal(err)
		}
		if got := out.requests(); !slices.Equal(got, step.want) {
			t.Errorf("step %d: wrote %v, want %v", i, got, step.want)
		}
	}
	if err := w.take(gearman.Packet{Kind: gearman.WorkFail}); err == nil {
		t.Error("a packet that no server sends to a worker passed")
	}
}
