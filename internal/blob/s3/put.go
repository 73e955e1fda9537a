package s3

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"io"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"reparto/internal/blob"
)

// putPartSize is the size of the parts that Put sends, each from memory. S3 takes 10,000 parts of at least 5 MiB.
const putPartSize = 6 << 20

// growAfter is how much of the content must have arrived before Put takes the memory for a whole part.
const growAfter = 256 << 10

// Put implements blob.Store.
func (s *Store) Put(ctx context.Context, key string, content io.Reader) (blob.Object, error) {
	if err := blob.CheckKey(key); err != nil {
		return blob.Object{}, err
	}
	digest := sha256.New()
	p := &putting{s: s, key: key, content: io.TeeReader(content, digest)}
	err := p.readPart()
	if err == nil && p.part.Len() == putPartSize {
		err = p.sendParts(ctx)
	}
	if err != nil {
		return blob.Object{}, err
	}
	o := blob.Object{Key: key, Size: p.size, SHA256: [32]byte(digest.Sum(nil))}
	if o.Size < putPartSize {
		err = p.sendWhole(ctx, o)
	}
	return o, err
}

// putting is one call of Put.
type putting struct {
	s       *Store
	key     string
	content io.Reader
	part    bytes.Buffer
	size    int64 // of all that was read
}

// readPart replaces the part with the next one, which is empty after the end of the content.
func (p *putting) readPart() error {
	p.part.Reset()
	n, err := p.part.ReadFrom(io.LimitReader(p.content, growAfter))
	if err == nil && n == growAfter {
		p.part.Grow(putPartSize - growAfter + bytes.MinRead)
		_, err = p.part.ReadFrom(io.LimitReader(p.content, putPartSize-growAfter))
	}
	p.size += int64(p.part.Len())
	return err
}

// slowCall is Store.call for a call that carries a part, or joins all.
func (p *putting) slowCall(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, slowFactor*p.s.limit, errSlow)
}

func (p *putting) sendWhole(ctx context.Context, o blob.Object) error {
	ctx, cancel := p.slowCall(ctx)
	defer cancel()
	_, err := p.s.client.PutObject(ctx, &s3.PutObjectInput{
		Bucket: p.s.bucket(), Key: p.s.key(p.key), Metadata: metadata(o), Body: bytes.NewReader(p.part.Bytes()),
	})
	return p.s.explain(ctx, err)
}

// sendParts sends the part and the rest of the content, and joins them.
func (p *putting) sendParts(ctx context.Context) error {
	beginning, cancel := p.s.call(ctx)
	defer cancel()
	upload, err := p.s.begin(beginning, blob.Object{Key: p.key, SHA256: unknownDigest}, false)
	if err != nil {
		return err
	}
	var sent []types.CompletedPart
	for err == nil && p.part.Len() > 0 {
		var part types.CompletedPart
		if part, err = p.sendPart(ctx, upload, int32(len(sent)+1)); err == nil {
			sent = append(sent, part)
			err = p.readPart()
		}
	}
	if err == nil {
		err = p.join(ctx, upload, sent)
	}
	if err != nil {
		_ = p.s.Abort(context.WithoutCancel(ctx), p.key, upload+".") // Unfinished yields what stays
	}
	return err
}

func (p *putting) sendPart(ctx context.Context, upload string, number int32) (types.CompletedPart, error) {
	ctx, cancel := p.slowCall(ctx)
	defer cancel()
	answer, err := p.s.client.UploadPart(ctx, &s3.UploadPartInput{
		Bucket: p.s.bucket(), Key: p.s.key(p.key), UploadId: &upload, PartNumber: &number,
		Body: bytes.NewReader(p.part.Bytes()),
	})
	if err == nil && answer.ETag == nil {
		err = errors.New("no ETag of the part")
	}
	if err != nil {
		return types.CompletedPart{}, p.s.explain(ctx, err)
	}
	return types.CompletedPart{PartNumber: &number, ETag: answer.ETag}, nil
}

func (p *putting) join(ctx context.Context, upload string, parts []types.CompletedPart) error {
	ctx, cancel := p.slowCall(ctx)
	defer cancel()
	_, err := p.s.client.CompleteMultipartUpload(ctx, &s3.CompleteMultipartUploadInput{
		Bucket: p.s.bucket(), Key: p.s.key(p.key), UploadId: &upload,
		MultipartUpload: &types.CompletedMultipartUpload{Parts: parts},
	})
	return p.s.explain(ctx, err)
}
