package httpport

import (
	"cmp"
	"errors"
	"fmt"
	"io"

	"connectrpc.com/connect/v2"
	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	"reparto/internal/api"
)

// limitedGzip is gzip that counts expanded messages as bodies. Connect itself has no limit for all messages together,
// and its refusal of a single one has no reason and no advice.
type limitedGzip struct {
	connect.Compressor
	all  *bodies
	most int64 // bytes of one expanded message
}

func (g limitedGzip) Decompress(from io.Reader) (io.ReadCloser, error) {
	expanded, err := g.Compressor.Decompress(from)
	if err != nil {
		return nil, gzipCause(err)
	}
	return &expander{gzip: expanded, all: g.all, most: g.most}, nil
}

// gzipCause removes the name of connect's package from an error, which the client will read.
func gzipCause(err error) error { return cmp.Or(errors.Unwrap(err), err) }

// expander decompresses one message, and counts the result as a body until Close.
type expander struct {
	gzip       io.ReadCloser
	all        *bodies
	most, read int64 // bytes
}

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
	return n, gzipCause(err)
}

func (e *expander) Close() error {
	e.all.held.Add(-e.read)
	return e.gzip.Close()
}
