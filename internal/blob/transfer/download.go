package transfer

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"net/http"
	"sync/atomic"

	pb "reparto/gen/reparto/v1"
)

// Download returns the content of an object. Read blocks for the network. It returns an error
// instead of io.EOF unless the whole content had the right digest: ErrMissing,
// ErrUnavailable, or that of ctx. The caller must close it.
func (t *Transferer) Download(ctx context.Context, d *pb.Download) io.ReadCloser {
	ctx, cancel := context.WithCancel(ctx)
	v := &verified{cancel: cancel, digest: sha256.New(), get: &download{t: t, ctx: ctx, from: d, trouble: trouble{patience: t.opt.Patience}}}
	v.content = startPipeline(ctx, v.get, d.GetSizeBytes(), v.digest)
	return v
}

// verified is a download that ends with io.EOF only if it has the right digest.
type verified struct {
	get     *download
	content *pipeline
	digest  hash.Hash
	cancel  context.CancelFunc
	closed  atomic.Bool // Close has discarded bytes, so the digest proves nothing
}

func (v *verified) Read(p []byte) (int, error) {
	n, err := v.content.Read(p)
	if v.closed.Load() {
		return 0, fs.ErrClosed
	}
	if errors.Is(err, io.EOF) && !bytes.Equal(v.digest.Sum(nil), v.get.from.GetSha256()) {
		err = ErrMissing
	}
	return n, err
}

func (v *verified) Close() error {
	if v.closed.Swap(true) {
		return nil
	}
	v.cancel()
	_ = v.content.drain() // the caller needs no more of it
	return v.get.Close()
}

// download continues at the same place after a broken connection.
type download struct {
	t       *Transferer
	ctx     context.Context
	from    *pb.Download
	offset  int64
	trouble trouble
	body    io.Reader // nil: the next Read makes a request
	close   func() error
}

func (d *download) Read(p []byte) (int, error) {
	for {
		err := d.open()
		if err == nil {
			var n int
			n, err = d.body.Read(p)
			if d.offset += int64(n); d.offset > d.from.GetSizeBytes() {
				return 0, ErrMissing
			}
			if err != nil {
				_ = d.Close() // the next Read continues here, unless this was the end
			}
			if d.offset >= d.from.GetSizeBytes() && (n == 0 || err != nil) {
				return n, io.EOF
			}
			if n > 0 || err == nil {
				return n, nil
			}
		}
		if errors.Is(err, ErrMissing) {
			return 0, err
		}
		if r, ok := errors.AsType[*refused](err); ok && r.final() {
			if r.status == http.StatusNotFound || r.status == http.StatusRequestedRangeNotSatisfiable { // gone, or shorter than announced
				return 0, ErrMissing
			}
			return 0, fmt.Errorf("%w: %w", ErrUnavailable, err)
		}
		if err := d.trouble.wait(d.ctx, err); err != nil {
			return 0, err
		}
	}
}

// open makes a request for the rest of the object, unless one is open.
func (d *download) open() error {
	if d.body != nil {
		return nil
	}
	ctx, body, end := d.t.watch(d.ctx, nil, func(int) { d.trouble.moved() })
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, d.from.GetUrl(), nil)
	if err != nil {
		end()
		return withoutURL(err)
	}
	if d.offset > 0 {
		r.Header.Set("Range", fmt.Sprintf("bytes=%d-", d.offset))
	}
	answer, err := d.t.do(r, d.from.GetHeaders())
	if err != nil {
		end()
		return err
	}
	if answer.StatusCode != http.StatusPartialContent { // it begins at the start
		if n := answer.ContentLength; n >= 0 && n != d.from.GetSizeBytes() {
			err = ErrMissing
		} else {
			_, err = io.CopyN(io.Discard, answer.Body, d.offset)
		}
		if err != nil {
			end()
			_ = answer.Body.Close()
			return err
		}
	}
	body.Reader = answer.Body
	d.body = body
	d.close = func() error {
		end()
		return answer.Body.Close()
	}
	return nil
}

// Close ends the request. A later Read would continue the download.
func (d *download) Close() error {
	if d.body == nil {
		return nil
	}
	d.body = nil
	return d.close()
}
