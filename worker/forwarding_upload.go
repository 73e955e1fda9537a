package worker

import (
	"bufio"
	"context"
	"errors"
	"io"
	"sync/atomic"

	"reparto/gen/reason"
	"reparto/internal/blob/transfer"
	"reparto/internal/wire/forward"
)

// forward runs the Handler of a worker that forwards, which reads the payload from the blob store while it
// sends it to its server.
func (l *large) forward(ctx context.Context, t Task, h Handler) ([]byte, error) {
	download := l.Download(ctx, l.from)
	defer func() { _ = download.Close() }() // it was only read
	content := &provenContent{from: bufio.NewReader(download), left: l.from.GetSizeBytes()}
	if _, err := content.from.Peek(1); err != nil && err != io.EOF { // the server need not see such a request
		return nil, uploadFailed(ctx, err)
	}
	if err := mayStillBegin(ctx); err != nil {
		return nil, err
	}
	result, err := h(forward.WithUpload(ctx, forward.Upload{Content: content, Size: content.left}), t)
	if cause := content.err.Load(); err != nil && cause != nil { // the fault is not the server's
		return nil, uploadFailed(ctx, *cause)
	}
	return result, err
}

// uploadFailed returns the failure of a request whose body can't be downloaded. Only the log gets the cause, which may
// have the address of the store.
func uploadFailed(ctx context.Context, cause error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	ctx.Value(jobKey{}).(*job).pool.log.Warn("the body of a request can't be downloaded from the blob store",
		"error", cause, "do", "check that this machine reaches the address of the blob store")
	if errors.Is(cause, transfer.ErrMissing) {
		return Fail(string(reason.BlobMissing), transfer.ErrMissing)
	}
	return Fail(string(reason.BlobsUnavailable), errors.New("the worker can't download the body from the blob store"))
}

// provenContent keeps the last byte of a download back until the digest has proved right. A server acts on a request
// as soon as it has as many bytes as were announced.
type provenContent struct {
	from *bufio.Reader
	left int64
	// err is set once Read has failed. An HTTP client may still read while the handler returns.
	err atomic.Pointer[error]
}

func (c *provenContent) Read(p []byte) (n int, err error) {
	if failed := c.err.Load(); failed != nil {
		return 0, *failed
	}
	if c.left > 1 {
		p = p[:min(int64(len(p)), c.left-1)]
	} else if _, err = c.from.Peek(2); err == io.EOF {
		err = nil
	}
	if err == nil {
		n, err = c.from.Read(p)
	}
	c.left -= int64(n)
	if err != nil && err != io.EOF {
		c.err.Store(new(err))
	}
	return n, err
}
