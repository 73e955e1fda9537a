package grpcport

import (
	"context"
	"strings"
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
	grpc.ServerStream
	ctx      context.Context // has the sender under senderKey
	moved    func()          // see onProgress; may be nil
	buffered func(n int)     // see onBuffered; may be nil
	watchAll bool            // see watchSmallBuffers
	message  any             // set during SendMsg
}

type senderKey struct{}

// withSender gives each stream of our own services a sender. It must be the first interceptor, so that the others see
// the real messages.
func withSender(service any, stream grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	if !strings.HasPrefix(info.FullMethod, "/reparto.v1.") {
		return next(service, stream)
	}
	s := &sender{ServerStream: stream}
	s.ctx = context.WithValue(stream.Context(), senderKey{}, s)
	return next(service, s)
}

// onProgress makes gRPC's writer call moved whenever bytes of the stream leave, also between two sends and after the
// end of the stream. moved must not block. Don't call onProgress during a send.
func onProgress(stream grpc.ServerStream, moved func()) {
	if s, ok := stream.Context().Value(senderKey{}).(*sender); ok {
		s.moved = moved
	}
}

// onBuffered adds to onProgress. It makes gRPC call buffered with 1 for each large buffer that a send passes to it, and
// with -1 once it has written that one, which may be long after the send has returned. buffered must not block.
func onBuffered(stream grpc.ServerStream, buffered func(n int)) {
	if s, ok := stream.Context().Value(senderKey{}).(*sender); ok {
		s.buffered = buffered
	}
}

// watchSmallBuffers extends onProgress and onBuffered to buffers of any size.
func watchSmallBuffers(stream grpc.ServerStream) {
	if s, ok := stream.Context().Value(senderKey{}).(*sender); ok {
		s.watchAll = true
	}
}

// Context implements grpc.ServerStream.
func (s *sender) Context() context.Context { return s.ctx }

// SendMsg implements grpc.ServerStream.
func (s *sender) SendMsg(message any) error {
	if s.moved == nil {
		return s.ServerStream.SendMsg(message)
	}
	s.message = message
	err := s.ServerStream.SendMsg(s)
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
		if b.Len() >= minWatched || s.watchAll && b.Len() > 0 {
			buffers[i] = watchBuffer(b, s)
		}
	}
	return buffers, err
}

// watchedBuffer calls moved whenever it is read.
type watchedBuffer struct {
	mem.Buffer // freed with the last of refs
	moved      func()
	buffered   func(n int) // may be nil
	refs       atomic.Int32
}

var watchedBuffers = sync.Pool{New: func() any { return new(watchedBuffer) }}

// watchBuffer takes over the caller's reference to b.
func watchBuffer(b mem.Buffer, s *sender) mem.Buffer {
	w := watchedBuffers.Get().(*watchedBuffer)
	w.Buffer, w.moved, w.buffered = b, s.moved, s.buffered
	w.refs.Store(1)
	if w.buffered != nil {
		w.buffered(1)
	}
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
	if w.buffered != nil {
		w.buffered(-1)
	}
	w.Buffer, w.moved, w.buffered = nil, nil, nil
	watchedBuffers.Put(w)
}
