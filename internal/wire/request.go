package wire

import (
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"reparto/internal/wire/entries"
)

// Request is a message from a peer that is not trusted; pass a *Request to the Codec.
// Unmarshal sets Excess and leaves Message undefined if the message has too many entries. It
// returns no error then, because gRPC would send that as INTERNAL.
type Request struct {
	Message proto.Message
	Excess  error // an *entries.TooManyError
}

func (r *Request) unmarshal(data mem.BufferSlice) error {
	r.Excess = nil
	d := decoder{buffers: data, bytesAfter: data.Len()}
	if d.read(r.Message); !d.useLibrary {
		return nil
	}
	whole := data.MaterializeToBuffer(mem.DefaultBufferPool())
	defer whole.Free()
	if r.Excess = entries.Check(r.Message.ProtoReflect().Descriptor(), whole.ReadOnlyData()); r.Excess != nil {
		return nil
	}
	return proto.Unmarshal(whole.ReadOnlyData(), r.Message)
}

// The decoder leaves a message with unusually many entries to the library, before which they
// are counted. These are the numbers that it decodes at most.
const (
	maxFields  = 1 << 12 // of the outermost message, such as its tasks; and of all lists inside those
	maxEntries = 1 << 17 // of all maps and lists of numbers together
)
