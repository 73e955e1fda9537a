package api

import (
	"context"
	"errors"
	"io"

	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	"reparto/internal/api/admission"
	"reparto/internal/core/task"
	"reparto/internal/engine/account"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/payloads"
)

// downloadBytes is the memory of a result that a border streams from the blob store: the request, the border's
// buffers, and a connection to S3.
const downloadBytes = 256 << 10

// A LargeResult is a result in the blob store that a border delivers itself.
//
//	ctx, large := s.DeferLargeResult(ctx)
//	resp, err := s.Submit(ctx, req)
//	if err == nil && large.Exists() {
//		release, err := large.Hold(ctx)
//		content, err := large.Open(ctx)
//	}
//
// All methods but Exists need a result that exists.
type LargeResult struct {
	s    *Payloads
	blob *task.Blob // nil unless a response has left its result out
	job  *label     // nil for the result of a call
}

type largeResultKey struct{}

// DeferLargeResult returns a context with which Submit, CallStreaming, RunTask, GetTask and WaitTask leave a result in
// the blob store out of their response. They set the LargeResult instead, if their caller may see the result.
// The worker of a call uploads a result that exceeds the limit for payloads, even without download_result.
func (s *Payloads) DeferLargeResult(ctx context.Context) (context.Context, *LargeResult) {
	large := &LargeResult{s: s}
	return context.WithValue(ctx, largeResultKey{}, large), large
}

// largeResultOf returns nil unless ctx is from DeferLargeResult.
func largeResultOf(ctx context.Context) *LargeResult {
	large, _ := ctx.Value(largeResultKey{}).(*LargeResult)
	return large
}

// deferResult reports whether ctx is from DeferLargeResult, and then sets its LargeResult.
func deferResult(ctx context.Context, b *task.Blob, job *label) bool {
	large := largeResultOf(ctx)
	if large == nil {
		return false
	}
	large.blob, large.job = b, job
	return true
}

// Exists reports whether a response has left its result out.
func (l *LargeResult) Exists() bool { return l.blob != nil }

// Size returns the size of the result in bytes.
func (l *LargeResult) Size() int64 { return l.blob.Size }

// SHA256 returns the digest of the result.
func (l *LargeResult) SHA256() []byte { return l.blob.SHA256[:] }

// Hold prepares the delivery to the admitted caller of ctx. Until release, the account counts the download, and this
// balancer does not collect the object. ctx ends if the caller loses the right to the result.
//
// If the account is full, Hold refuses the result of a job, which the caller can ask for again. The result of a call
// overdraws the account instead.
func (l *LargeResult) Hold(ctx context.Context) (release func(), _ error) {
	if l.s.opt.Payloads == nil {
		return nil, Refuse(errNoBlobs)
	}
	if err := l.requireRight(admission.From(ctx)); err != nil {
		return nil, err
	}
	held, err := l.takeMemory(ctx)
	if err != nil {
		return nil, err
	}
	unpin := l.s.opt.Payloads.Pin(l.blob)
	return func() {
		unpin()
		held.Release()
	}, nil
}

func (l *LargeResult) requireRight(who *admission.Caller) error {
	job := l.job
	if job == nil { // the caller owns its call
		return nil
	}
	return who.Require(func() error {
		seesResult := who.SeesContent(job.owner) || job.answeredBy(who)
		if !job.seenBy(who) || !seesResult {
			return NewRefusal(codes.PermissionDenied, reason.ContentWithheld, "the caller may no longer see the result")
		}
		return nil
	})
}

func (l *LargeResult) takeMemory(ctx context.Context) (CallMemory, error) {
	if l.job != nil {
		return l.s.takeMemory(ctx, account.Readers, downloadBytes)
	}
	held := CallMemory{Holding: l.s.opt.Account.Open(account.Readers, admission.From(ctx).Owner())}
	held.Overdraw(downloadBytes)
	if conn := admission.ConnectionOf(ctx); conn.Hold() {
		held.conn = conn
	}
	return held, nil
}

// Open returns the content, which the caller must close. Call Hold first. Read returns io.EOF only after the whole,
// undamaged content; pass any other error of Open or Read to Refusal.
func (l *LargeResult) Open(ctx context.Context) (io.ReadCloser, error) {
	return l.s.opt.Payloads.Open(ctx, l.blob)
}

// Refusal converts an error of Open or of its reader for the caller.
func (l *LargeResult) Refusal(ctx context.Context, err error) error {
	if lost := admission.From(ctx).Err(); lost != nil {
		return Refuse(lost)
	}
	return l.s.blobError(ctx, err)
}

// Bytes returns the whole result. It fails with RESULT_IS_BLOB if the result exceeds the limit for payloads.
func (l *LargeResult) Bytes(ctx context.Context) ([]byte, error) { return l.s.copied(ctx, l.blob) }

// URL returns a signed URL of the result, which needs no credentials and must not be logged.
func (l *LargeResult) URL(ctx context.Context) (string, error) {
	download, err := l.s.download(ctx, l.blob)
	return download.GetUrl(), err
}

// Discard deletes the result of a call whose ID the balancer has chosen, so that no other request waits for it. If
// the call was stored, the object stays for the collection. Discard may block, even if ctx has ended.
func (l *LargeResult) Discard(ctx context.Context, id string) {
	if l.s.opt.Payloads == nil {
		return
	}
	l.s.opt.Payloads.Release(ctx, *l.blob, func(ctx context.Context) payloads.Need {
		_, err := l.s.backend.Task(ctx, id)
		_, isUnknown := errors.AsType[*dispatch.StoreError](err)
		if err == nil || isUnknown {
			return payloads.NeededByJob
		}
		return payloads.Unneeded
	})
}
