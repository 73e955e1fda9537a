package transfer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
)

// Content is what an upload sends. It is read several times, and concurrently. Files and
// *bytes.Reader in an *io.SectionReader are contents.
type Content interface {
	io.ReaderAt
	Size() int64
}

// Task is the task that an upload is for.
type Task struct {
	Function string
	ID       string // empty: the balancer makes one
	// Result means that the content is the result; otherwise it is the payload.
	Result bool
	// Unchecked saves the call of Complete if the content has one part. The balancer makes the
	// same check when it accepts the task, but it does not wait for a store that is away.
	Unchecked bool
}

// Uploaded names an upload in a request to the balancer.
type Uploaded struct{ Ref, TaskID string }

// Upload sends a content to the blob store. The error is ErrUnavailable, that of the balancer,
// or that of ctx.
func (t *Transferer) Upload(ctx context.Context, task Task, c Content) (u Uploaded, err error) {
	o, err := describe(ctx, c)
	if err != nil {
		return u, err
	}
	req := &pb.PrepareUploadRequest{SizeBytes: o.Size, Sha256: o.SHA256[:], Function: task.Function, TaskId: task.ID, Result: task.Result}
	for i := range o.Parts {
		req.PartSha256 = append(req.PartSha256, o.Parts[i][:])
	}
	sending := upload{t: t, content: c}
	for renewed := 0; ; renewed++ { // since a part was sent
		resp, err := ask(ctx, t.opt.Patience, t.payloads.PrepareUpload, req)
		if err != nil {
			return u, err
		}
		u = Uploaded{resp.GetRef(), resp.GetTaskId()}
		sent, err := sending.parts(ctx, resp.GetParts())
		if err == nil {
			break
		}
		if sent > 0 {
			renewed = 0
		}
		// The URLs may have expired. New ones are only for the parts that are missing.
		if r, ok := errors.AsType[*refused](err); !ok || !r.mayHaveExpired() || renewed == maxRenewals {
			return u, err
		}
		req.Ref, req.TaskId = u.Ref, u.TaskID
	}
	if task.Unchecked && o.PartCount() == 1 {
		return u, nil
	}
	return u, t.Complete(ctx, u.Ref)
}

// Complete waits until the balancer has found the whole of an upload in the store. The errors
// are those of Upload.
func (t *Transferer) Complete(ctx context.Context, ref string) error {
	_, err := ask(ctx, t.opt.Patience, t.payloads.CompleteUpload, &pb.CompleteUploadRequest{Ref: ref})
	return err
}

// ask makes a call to the balancer, and repeats it while the balancer or the store is away.
func ask[Q, A any](ctx context.Context, patience time.Duration, call func(context.Context, *Q, ...grpc.CallOption) (*A, error), q *Q) (*A, error) {
	t := trouble{patience: patience}
	for {
		answer, err := call(ctx, q)
		if status.Code(err) != codes.Unavailable {
			return answer, err
		}
		if err := t.wait(ctx, err); err != nil {
			return nil, err
		}
	}
}

// maxRenewals is how often an upload gets new URLs in vain: then they have not expired, and the
// store refuses them for another reason.
const maxRenewals = 2

// partsAtOnce is how many parts of an upload are sent at a time. A store computes the digests of
// a part on one core, and a distant one limits the rate of each connection.
const partsAtOnce = 4

// upload is the state of one upload.
type upload struct {
	t       *Transferer
	content Content

	mu   sync.Mutex // guards sent, and serializes the calls of Options.Sent
	sent int64      // bytes in parts that are complete or under way
}

// parts sends parts and returns how many it has sent. After a failure it begins no more of them,
// but completes those under way, so that a slow upload advances although its URLs expire.
func (u *upload) parts(ctx context.Context, parts []*pb.UploadPart) (int, error) {
	u.sent = u.content.Size()
	for _, p := range parts {
		u.sent -= p.GetSizeBytes()
	}
	var complete atomic.Int32
	group, failed := errgroup.WithContext(ctx)
	group.SetLimit(partsAtOnce)
	for _, p := range parts {
		group.Go(func() error {
			if failed.Err() != nil {
				return context.Cause(failed)
			}
			err := u.part(ctx, p)
			if err == nil {
				complete.Add(1)
			}
			return err
		})
	}
	err := group.Wait()
	return int(complete.Load()), err
}

// part sends a part, and repeats that while the store is away.
func (u *upload) part(ctx context.Context, p *pb.UploadPart) error {
	t := trouble{patience: u.t.opt.Patience}
	for {
		err := u.put(ctx, p)
		if err == nil {
			return nil
		}
		if r, ok := errors.AsType[*refused](err); ok && r.final() {
			return fmt.Errorf("%w: %w", ErrUnavailable, err)
		}
		if err := t.wait(ctx, err); err != nil {
			return err
		}
	}
}

// count returns the function that reports the progress of one request, and one to call at its
// end. net/http may still read a body after that.
func (u *upload) count() (moved func(n int), end func(failed bool)) {
	var sent int64
	var ended bool
	moved = func(n int) {
		u.mu.Lock()
		defer u.mu.Unlock()
		if !ended {
			sent += int64(n)
			u.sent += int64(n)
			u.t.opt.Sent(u.sent, u.content.Size())
		}
	}
	return moved, func(failed bool) {
		u.mu.Lock()
		defer u.mu.Unlock()
		if ended = true; failed {
			u.sent -= sent
		}
	}
}

// put makes one request for a part.
func (u *upload) put(ctx context.Context, p *pb.UploadPart) (err error) {
	moved, counted := u.count()
	defer func() { counted(err != nil) }()
	ctx, body, end := u.t.watch(ctx, io.NewSectionReader(u.content, p.GetOffset(), p.GetSizeBytes()), moved)
	defer end()
	r, err := http.NewRequestWithContext(ctx, http.MethodPut, p.GetUrl(), body)
	if err != nil {
		return withoutURL(err)
	}
	if r.ContentLength = p.GetSizeBytes(); r.ContentLength == 0 {
		r.Body = http.NoBody
	} else {
		r.Header.Set("Expect", "100-continue") // a store that refuses the request gets no body
	}
	answer, err := u.t.do(r, p.GetHeaders())
	if err != nil {
		return err
	}
	return answer.Body.Close()
}
