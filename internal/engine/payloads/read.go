package payloads

import (
	"context"
	"errors"
	"io"
	"sync"

	"reparto/internal/blob"
	"reparto/internal/core/task"
)

// Open returns the content of an object, which the caller must close before ctx ends. Read returns io.EOF only after
// the whole, undamaged content. Otherwise its error is ErrMissing, that of ctx, or that of the store.
func (p *Payloads) Open(ctx context.Context, b *task.Blob) (io.ReadCloser, error) {
	content, err := p.store.Read(ctx, blob.Object{Key: b.Key, Size: b.Size, SHA256: b.SHA256})
	if err != nil {
		return nil, p.readFailed(ctx, err)
	}
	return &objectReader{ReadCloser: content, p: p, ctx: ctx}, nil
}

// readFailed is like failed, but does not blame the store if ctx has ended.
func (p *Payloads) readFailed(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return p.failed(err)
}

// objectReader counts the bytes of an object, and converts the errors of the store.
type objectReader struct {
	io.ReadCloser
	p   *Payloads
	ctx context.Context
	err error // that Read has returned
}

func (r *objectReader) Read(to []byte) (n int, err error) {
	if r.err == nil {
		r.err = r.ctx.Err() // a directory ignores the context
	}
	if r.err != nil {
		return 0, r.err
	}
	n, r.err = r.ReadCloser.Read(to)
	r.p.count.downloaded.Add(int64(n))
	if r.err != nil && !errors.Is(r.err, io.EOF) {
		r.err = r.p.readFailed(r.ctx, r.err)
	}
	return n, r.err
}

// Pin keeps Collect from deleting an object until unpin is called, even if the object's task is deleted. Other
// balancers don't know of the pin.
func (p *Payloads) Pin(b *task.Blob) (unpin func()) {
	p.pins.add(b.Key, 1)
	return func() { p.pins.add(b.Key, -1) }
}

// pins counts the open calls of Pin.
type pins struct {
	mu    sync.Mutex
	byKey map[string]int // has no zeros
}

func (ps *pins) add(key string, n int) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.byKey == nil {
		ps.byKey = map[string]int{}
	}
	ps.byKey[key] += n
	if ps.byKey[key] == 0 {
		delete(ps.byKey, key)
	}
}

func (ps *pins) has(key string) bool {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return ps.byKey[key] > 0
}
