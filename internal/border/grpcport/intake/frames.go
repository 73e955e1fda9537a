package intake

import (
	"encoding/binary"

	"golang.org/x/net/http2"
)

const (
	headerSize       = 9              // of every HTTP/2 frame
	windowUpdateSize = headerSize + 4 // including the increment
)

// frame is the content of an HTTP/2 frame header.
type frame struct {
	kind   http2.FrameType
	flags  http2.Flags
	stream uint32
	size   int // of the payload, in bytes
	at     int // offset of the header in the chunk; negative if it began in an earlier chunk
}

// frames finds the frames in one direction of a connection. The bytes arrive in chunks
// that may end anywhere.
type frames struct {
	rest   int // bytes before the next header
	header [headerSize]byte
	have   int  // bytes of the header received so far
	more   bool // the next frame continues the headers of a stream
}

// between reports whether a new frame may follow the last chunk.
func (f *frames) between() bool { return f.rest == 0 && f.have == 0 && !f.more }

// follow calls each for every frame header that this chunk completes.
func (f *frames) follow(chunk []byte, each func(frame)) {
	for i := 0; i < len(chunk); {
		if f.rest > 0 {
			n := min(f.rest, len(chunk)-i)
			f.rest -= n
			i += n
			continue
		}
		at, header := i-f.have, chunk[i:]
		if f.have == 0 && len(header) >= headerSize {
			i += headerSize
		} else {
			n := copy(f.header[f.have:], header)
			f.have += n
			i += n
			if f.have < headerSize {
				return
			}
			f.have, header = 0, f.header[:]
		}
		f.rest = int(header[0])<<16 | int(header[1])<<8 | int(header[2])
		kind, flags := http2.FrameType(header[3]), http2.Flags(header[4])
		f.more = (kind == http2.FrameHeaders || kind == http2.FrameContinuation) && !flags.Has(http2.FlagHeadersEndHeaders)
		each(frame{kind, flags, binary.BigEndian.Uint32(header[5:]) & (1<<31 - 1), f.rest, at})
	}
}

// increment returns the window increment of the WINDOW_UPDATE frame at the start of b.
func increment(b []byte) int {
	return int(binary.BigEndian.Uint32(b[headerSize:]) & (1<<31 - 1))
}

func appendWindowUpdate(b []byte, stream uint32, n int) []byte {
	b = append(b, 0, 0, 4, byte(http2.FrameWindowUpdate), 0)
	b = binary.BigEndian.AppendUint32(b, stream)
	return binary.BigEndian.AppendUint32(b, uint32(n))
}
