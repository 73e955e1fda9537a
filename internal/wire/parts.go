package wire

import (
	stdbytes "bytes"
	"slices"

	"google.golang.org/grpc/mem"
)

// PartSize is the size of each part of a message but the last, in bytes.
const PartSize = 64 << 10

// Parts is like Raw, for a message that is relayed in frames; pass a *Parts to the Codec. The parts are the data of
// those frames, so the message is never copied to split or join it. Unmarshal gives each part memory of its own, so a
// frame that waits does not keep the whole message. The bytes must not be modified. An empty message may have no part.
type Parts [][]byte

// PartsOf returns the parts of a message, without copying it.
func PartsOf(message []byte) Parts { return slices.Collect(slices.Chunk(message, PartSize)) }

// Len returns the size of the message, in bytes.
func (p Parts) Len() (n int) {
	for _, part := range p {
		n += len(part)
	}
	return n
}

// Join returns the message in one slice. It copies nothing if there is only one part.
func (p Parts) Join() []byte {
	if len(p) == 1 {
		return p[0]
	}
	return stdbytes.Join(p, nil)
}

func (p Parts) marshal() mem.BufferSlice {
	buffers := make(mem.BufferSlice, len(p))
	for i, part := range p {
		buffers[i] = mem.SliceBuffer(part)
	}
	return buffers
}

func (d *decoder) readParts() Parts {
	parts := make(Parts, 0, d.remaining()/PartSize+1)
	for d.remaining() > 0 {
		n := min(d.remaining(), PartSize)
		parts = append(parts, d.peek(n))
		d.skip(n)
	}
	return parts
}
