package relay

import (
	"io"

	"reparto/internal/wire"
)

// idleChunk is the size of the buffer with which Chunks waits for bytes.
const idleChunk = 4 << 10

// Chunks reads a stream of bytes in parts for Conn.Send. It holds a large buffer only while the stream is ahead, since
// most streams are idle. Only one goroutine may use it.
type Chunks struct {
	from    io.Reader
	small   [idleChunk]byte
	large   *[]byte // from wire.Buffers, or nil
	isAhead bool    // the last read has filled its buffer
}

// NewChunks returns the Chunks of a stream.
func NewChunks(from io.Reader) *Chunks { return &Chunks{from: from} }

// Next blocks until bytes have arrived, and returns them. They are valid until the next call. It returns nil once the
// stream has ended or failed.
func (c *Chunks) Next() []byte {
	buffer := c.buffer()
	n, _ := io.ReadAtLeast(c.from, buffer, 1) // the bytes themselves say whether a stream has ended in order
	c.isAhead = n == len(buffer)
	if n == 0 {
		return nil
	}
	return buffer[:n]
}

func (c *Chunks) buffer() []byte {
	if c.isAhead {
		if c.large == nil {
			c.large = wire.Buffers.Get(MaxFrame)
		}
		return *c.large
	}
	if c.large != nil {
		wire.Buffers.Put(c.large)
		c.large = nil
	}
	return c.small[:]
}
