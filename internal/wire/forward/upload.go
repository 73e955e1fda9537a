package forward

import (
	"context"
	"io"
)

// Upload is the body of a request that is too large for its assignment. A worker that forwards passes it to its
// handler in the context, in place of a payload.
type Upload struct {
	// Content is valid until the handler returns; later reads fail. It returns its last byte only if all are right.
	Content io.Reader
	Size    int64
}

type uploadKey struct{}

// WithUpload returns the context for the handler of a request with this body.
func WithUpload(ctx context.Context, u Upload) context.Context {
	return context.WithValue(ctx, uploadKey{}, u)
}

// UploadIn returns the Upload of WithUpload, if there is one.
func UploadIn(ctx context.Context) (u Upload, found bool) {
	u, found = ctx.Value(uploadKey{}).(Upload)
	return u, found
}
