package grpcport

import (
	"sync"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"

	"reparto/internal/wire"
)

// sender sends the messages of one stream, and reports while their bytes move. That tells a peer on a slow link from
// one that does not read, although a send blocks for both.
//
// gRPC has no API for this, and the bytes on the connection may be those of other streams, as behind a proxy. But gRPC
// reads the buffers of a message once more for each HTTP/2 frame that flow control and the socket let it write. It
// reads a message that it compresses only once, so that shows no progress.
type sender struct {
	// moved is called by gRPC's writer, also between two sends and after the end of the stream. It must not block.
	moved   func()
	message any // set during send
}

// send is stream.SendMsg for a server that has a codec. Only one goroutine may call it.
func (s *sender) send(stream grpc.ServerStream, message any) error {
	s.message = message
	err := stream.SendMsg(s)
	s.message = nil // an idle stream holds no message
	return err
}

// codec is a wire.Codec that also encodes the message of a sender.
type codec struct{ wire.Codec }

// minWatched is the size from which a buffer reports progress, in bytes. A large message has such buffers throughout,
// since wire.Codec copies all smaller payloads into one.
const minWatched = 8 << 10

// Marshal implements encoding.CodecV2.
func (c codec) Marshal(v any) (mem.BufferSlice, error) {
	s, ok := v.(*sender)
	if !ok {
		return c.Codec.Marshal(v)
	}
	buffers, err := c.Codec.Marshal(s.message)
	for i, b := range buffers {
		if b.Len() >= minWatched {
			buffers[i] = watchBuffer(b, s.moved)
		}
	}
	return buffers, err
}

// watchedBuffer calls moved whenever it is read.
type watchedBuffer struct {
	mem.Buffer // freed with the last of refs
	moved      func()
	refs       atomic.Int32
}

var watchedBuffers = sync.Pool{New: func() any { return new(watchedBuffer) }}

// watchBuffer takes over the caller's reference to b.
func watchBuffer(b mem.Buffer, moved func()) mem.Buffer {
	w := watchedBuffers.Get().(*watchedBuffer)
	w.Buffer, w.moved = b, moved
	w.refs.Store(1)
	return w
}

// ReadOnlyData implements mem.Buffer.
func (w *watchedBuffer) ReadOnlyData() []byte {
	w.moved()
	return w.Buffer.ReadOnlyData()
}

// Ref implements mem.Buffer.
func (w *watchedBuffer) Ref() { w.refs.Add(1) }

// Free implements mem.Buffer.
func (w *watchedBuffer) Free() {
	if w.refs.Add(-1) > 0 {
		return
	}
	w.Buffer.Free()
	w.Buffer, w.moved = nil, nil
	watchedBuffers.Put(w)
}
