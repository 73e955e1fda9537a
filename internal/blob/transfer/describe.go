package transfer

import (
	"context"
	"crypto/sha256"
	"hash"
	"io"

	"golang.org/x/sync/errgroup"

	"reparto/internal/blob"
)

// describe is blob.Describe on several cores: one computes the digest of the whole content, another
// those of its parts. They advance together, so a file is read from its disk only once.
func describe(ctx context.Context, c Content) (blob.Object, error) {
	o, whole := blob.Object{Size: c.Size()}, sha256.New()
	for offset := int64(0); offset < o.Size; offset += blob.PartSize {
		hashPart := func(digest hash.Hash) error {
			return startPipeline(ctx, io.NewSectionReader(c, offset, blob.PartSize), o.Size-offset, digest).drain()
		}
		var group errgroup.Group
		group.Go(func() error { return hashPart(whole) })
		part := whole // the first part's digest is the whole one up to there
		if offset > 0 {
			part = sha256.New()
			group.Go(func() error { return hashPart(part) })
		}
		if err := group.Wait(); err != nil {
			return o, err
		}
		if o.Size > blob.PartSize {
			o.Parts = append(o.Parts, [32]byte(part.Sum(nil)))
		}
	}
	o.SHA256 = [32]byte(whole.Sum(nil))
	return o, nil
}
