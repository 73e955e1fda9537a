package wire

import (
	"math/rand/v2"
	"slices"
	"testing"

	"google.golang.org/grpc/mem"

	pb "reparto/gen/reparto/v1"
)

func TestParts_AnyReceiveBuffers_BecomeFramesOfTheirOwn(t *testing.T) {
	for _, size := range []int{0, 1, PartSize - 1, PartSize, PartSize + 1, 3 * PartSize} {
		for _, bufferSize := range []int{1000, 16 << 10, 1 << 20} {
			want := make([]byte, size)
			_, _ = rand.NewChaCha8([32]byte{}).Read(want) // it never fails
			received := slices.Clone(want)
			var buffers mem.BufferSlice
			for buffer := range slices.Chunk(received, bufferSize) {
				buffers = append(buffers, mem.SliceBuffer(buffer))
			}
			var got Parts
			err := Codec{}.Unmarshal(buffers, &got)
			clear(received) // as gRPC may
			if err != nil || !slices.EqualFunc(got, PartsOf(want), slices.Equal) {
				t.Fatalf("%d bytes in buffers of %d: got %d other bytes in %d parts, %v", size, bufferSize, got.Len(), len(got), err)
			}
			sent, err := Codec{}.Marshal(&got)
			if err != nil || !slices.Equal(sent.Materialize(), want) || !slices.Equal(got.Join(), want) {
				t.Errorf("%d bytes are sent or joined as others, %v", size, err)
			}
		}
	}
}

// A stalled call keeps its frames, and the account counts only their sizes.
func TestUnmarshal_SmallRelayedFrames_TakeNoChunk(t *testing.T) {
	encoded, err := Codec{}.Marshal(&pb.WorkRequest{Relayed: []*pb.Relayed{{Data: []byte("a")}, {Data: []byte("b")}}})
	if err != nil {
		t.Fatal(err)
	}
	d := decoder{buffers: encoded, bytesAfter: encoded.Len()}
	if d.read(new(pb.WorkRequest)); d.useLibrary || d.blob != nil {
		t.Errorf("by the library: %t; the chunk has %q", d.useLibrary, d.blob)
	}
}
