package wire

import (
	"testing"

	"google.golang.org/grpc/mem"
)

func TestRaw_Marshal_SharesItsBytes(t *testing.T) {
	raw := Raw("no protobuf")
	out, err := Codec{}.Marshal(&raw)
	if err != nil || len(out) != 1 || out.Len() != len(raw) || &out[0].ReadOnlyData()[0] != &raw[0] {
		t.Errorf("got %q, %v; want the same bytes, not a copy", out.Materialize(), err)
	}
}

// gRPC uses its receive buffers again while the task is still queued.
func TestRaw_Unmarshal_LeavesTheReceiveBuffers(t *testing.T) {
	var raw Raw
	received := mem.SliceBuffer("no protobuf")
	err := Codec{}.Unmarshal(mem.BufferSlice{received}, &raw)
	if clear(received); err != nil || string(raw) != "no protobuf" {
		t.Errorf("got %q, %v", raw, err)
	}
}
