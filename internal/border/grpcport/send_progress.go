package grpcport

import (
	"context"
	"slices"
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
// reads a buffer of a message only when flow control and the socket have let it write those before, so the codec gives
// it small pieces. It reads a message that it compresses all at once, so that shows no progress.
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
	return next(service, newSender(stream))
}

func newSender(stream grpc.ServerStream) *sender {
	s := &sender{ServerStream: stream}
	s.ctx = context.WithValue(stream.Context(), senderKey{}, s)
	return s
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

// pieceSize is the most bytes that leave between two reports of progress: one frame of HTTP/2.
const pieceSize = 16 << 10

// Marshal implements encoding.CodecV2.
func (c codec) Marshal(v any) (mem.BufferSlice, error) {
	s, ok := v.(*sender)
	if !ok {
		return c.Codec.Marshal(v)
	}
	buffers, err := c.Codec.Marshal(s.message)
	if err == nil && s.watchAll && buffers.Len() == 0 { // gRPC also queues an empty message
		buffers.Free()
		return appendWatched(nil, mem.SliceBuffer(nil), s), nil
	}
	pieces := buffers[:0] // in place, if each buffer is one piece
	if slices.ContainsFunc(buffers, func(b mem.Buffer) bool { return b.Len() > pieceSize }) {
		pieces = make(mem.BufferSlice, 0, len(buffers)+buffers.Len()/pieceSize)
	}
	for _, b := range buffers {
		if b.Len() >= minWatched || s.watchAll && b.Len() > 0 {
			pieces = appendWatched(pieces, b, s)
		} else {
			pieces = append(pieces, b)
		}
	}
	return pieces, err
}

// watchedBuffer is what the pieces of one buffer share.
type watchedBuffer struct {
	whole    mem.Buffer // freed with the last of refs
	pieces   []piece
	moved    func()
	buffered func(n int)  // may be nil
	refs     atomic.Int32 // to all pieces together
}

var watchedBuffers = sync.Pool{New: func() any { return new(watchedBuffer) }}

// appendWatched appends the pieces of b, which take over the caller's reference to it.
func appendWatched(to mem.BufferSlice, b mem.Buffer, s *sender) mem.BufferSlice {
	w := watchedBuffers.Get().(*watchedBuffer)
	w.whole, w.moved, w.buffered = b, s.moved, s.buffered
	for data := range slices.Chunk(b.ReadOnlyData(), pieceSize) {
		w.pieces = append(w.pieces, piece{data, w})
	}
	if b.Len() == 0 {
		w.pieces = append(w.pieces, piece{nil, w})
	}
	w.refs.Store(int32(len(w.pieces)))
	if w.buffered != nil {
		w.buffered(1)
	}
	for i := range w.pieces {
		to = append(to, &w.pieces[i])
	}
	return to
}

func (w *watchedBuffer) release() {
	if w.refs.Add(-1) > 0 {
		return
	}
	w.whole.Free()
	if w.buffered != nil {
		w.buffered(-1)
	}
	clear(w.pieces)
	w.whole, w.pieces, w.moved, w.buffered = nil, w.pieces[:0], nil, nil
	watchedBuffers.Put(w)
}

// piece is a part of a watched buffer. It calls moved whenever it is read.
type piece struct {
	mem.SliceBuffer
	of *watchedBuffer
}

// ReadOnlyData implements mem.Buffer.
func (p *piece) ReadOnlyData() []byte {
	p.of.moved()
	return p.SliceBuffer
}

// Ref implements mem.Buffer.
func (p *piece) Ref() { p.of.refs.Add(1) }

// Free implements mem.Buffer.
func (p *piece) Free() { p.of.release() }
