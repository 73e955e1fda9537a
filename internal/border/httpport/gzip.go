package httpport

import (
	"compress/gzip"
	"fmt"
	"io"

	"connectrpc.com/connect"
	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	"reparto/internal/api"
)

// withGzip replaces connect's gzip, which expands a message to its end even after it has
// passed the limit, and has no limit for all messages together.
func (b *Border) withGzip() connect.HandlerOption {
	return connect.WithCompression("gzip",
		func() connect.Decompressor { return &expander{all: &b.bodies, most: int64(b.maxMessage)} },
		func() connect.Compressor { return gzip.NewWriter(io.Discard) })
}

// expander decompresses one message at a time, and counts the result as a body until Close.
type expander struct {
	gzip       gzip.Reader
	all        *bodies
	most, read int64 // bytes
}

func (e *expander) Reset(from io.Reader) error { return e.gzip.Reset(from) }

func (e *expander) Read(p []byte) (int, error) {
	n, err := e.gzip.Read(p)
	e.read += int64(n)
	switch full := e.all.add(int64(n), e.read); {
	case e.read > e.most:
		return 0, toConnect(api.NewRefusal(codes.ResourceExhausted, reason.PayloadTooLarge,
			fmt.Sprintf("the message expands to more than %d bytes, which is the limit: %s", e.most, raiseMaxMessage)))
	case full:
		return 0, toConnect(api.NewRefusal(codes.ResourceExhausted, reason.QueueFull, tooManyBodies))
	}
	return n, err
}

func (e *expander) Close() error {
	e.all.held.Add(-e.read)
	e.read = 0
	return e.gzip.Close()
}
