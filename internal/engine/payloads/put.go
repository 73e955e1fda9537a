package payloads

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"reparto/internal/core/task"
)

// ErrTooSlow means that a content has taken so long to arrive that Collect might delete it before its task.
var ErrTooSlow = errors.New("the upload has taken longer than the longest timeout of a call")

// Put stores a payload of unknown size for a task, as it arrives. It ignores Object, Again and Result of r. The caller
// limits the size, and may pass the result to Release. The error is that of content, ErrTooMuch, ErrTooSlow, or that
// of the store.
func (p *Payloads) Put(ctx context.Context, r Request, content io.Reader) (task.Blob, error) {
	r.Result = false
	key := newKey(time.Now(), r.TaskID, r.Principal, p.tagFor(ctx, &r))
	counted := &quotaReader{content: content, usage: &p.usage, owner: ownerOf(r.Principal), limit: r.Limit}
	o, err := p.store.Put(ctx, key, counted)
	if err != nil {
		p.usage.refund(counted.owner, counted.read)
		if counted.err != nil {
			return task.Blob{}, counted.err
		}
		if p.writes.seesRefusals { // the store has reported the room that it needs
			return task.Blob{}, p.failed(err)
		}
		return task.Blob{}, p.writeFailed(ctx, err, counted.read)
	}
	p.count.uploads.Add(1)
	p.count.uploaded.Add(o.Size)
	b := task.Blob{Key: key, Size: o.Size, SHA256: o.SHA256}
	if p.mayUse(key, r.Principal, r.TaskID) != nil {
		p.Release(ctx, b, nil)
		return task.Blob{}, ErrTooSlow
	}
	return b, nil
}

// quotaReader counts a content against its owner's limit.
type quotaReader struct {
	content io.Reader
	usage   *usage
	owner   string
	limit   int64
	read    int64 // and counted
	err     error // that Read has returned, except io.EOF
}

func (q *quotaReader) Read(p []byte) (int, error) {
	n, err := q.content.Read(p)
	if !q.usage.add(q.owner, int64(n), q.limit) {
		n, err = 0, tooMuch(q.limit)
	}
	q.read += int64(n)
	if !errors.Is(err, io.EOF) && q.err == nil {
		q.err = err
	}
	return n, err
}

func tooMuch(limit int64) error {
	return fmt.Errorf("%w: at most %d bytes are allowed", ErrTooMuch, limit)
}
