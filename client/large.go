package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/blob/transfer"
	"reparto/internal/wire/callwait"
	"reparto/internal/wire/convert"
	"reparto/internal/wire/dial"
	"reparto/internal/wire/remedy"
)

// Output is the result of a task that succeeded, of any size. Read it to the end: only io.EOF
// proves that it is complete and undamaged. Close it in any case.
type Output struct {
	// Outcome describes the result; its Result is nil.
	Outcome
	// Size is the number of bytes.
	Size int64
	io.ReadCloser
}

// WithHTTPClient sets the client that transfers large payloads and results, for example one
// that trusts the certificate of the balancer's HTTP port or of an S3 server. Default:
// http.Client with Go's settings.
func WithHTTPClient(h *http.Client) Option { return func(c *options) { c.http = h } }

// WithUploadProgress calls sent while a large payload is uploaded, with the number of bytes so
// far. sent must not block, and is called concurrently if several payloads are uploaded.
func WithUploadProgress(sent func(bytes, total int64)) Option {
	return func(c *options) { c.sent = sent }
}

// transferer returns what moves large payloads and results.
func (c *Client) transferer() *transfer.Transferer {
	return transfer.New(c.guard, transfer.Options{Client: c.opt.http, Sent: c.opt.sent})
}

// SubmitLarge is Submit for a payload and a result of any size; t.Payload must be nil. Neither
// is held in memory. Above a size that the balancer sets (256 KiB by default), the payload goes
// to the blob store. A file is sent in place; any other reader is first copied to a temporary
// file. If the balancer has no blob store, both are limited as for Submit. t.Linger has no
// effect.
//
// Errors are those of Submit. While the blob store can't be used, SubmitLarge tries again for a
// minute; then the error has reason BLOBS_UNAVAILABLE.
func (c *Client) SubmitLarge(ctx context.Context, t Task, payload io.Reader) (*Output, error) {
	if ctx.Err() != nil {
		return nil, errContext(ctx, t.ID)
	}
	c.opt.prepare(ctx, &t)
	if err := t.check(); err != nil {
		return nil, err
	}
	if t.ID == "" {
		t.ID = newID()
	}
	content, end, err := c.send(ctx, transfer.Task{Function: t.Function, ID: t.ID, Unchecked: true}, payload)
	if err != nil {
		return nil, err
	}
	defer end()
	defer callwait.Begin(ctx, t.Function)()
	finish := func(Outcome, error) {}
	if c.opt.tracer != nil {
		finish = t.trace(ctx, &c.opt, finish)
	}
	resp, err := c.submitLarge(ctx, &t, content)
	out := &Output{Outcome: Outcome{TaskID: resp.GetTaskId(), Attempt: int(resp.GetAttempt()), WorkerID: resp.GetWorkerId()}}
	if f := resp.GetFailure(); err == nil && f != nil {
		err = failureOf(t.ID, f, out.Attempt, out.WorkerID)
	}
	finish(out.Outcome, err)
	if err != nil {
		return nil, err
	}
	c.open(ctx, out, resp.GetResult(), resp.GetResultDownload())
	return out, nil
}

// input is a payload on its way: its bytes, or a reference to its upload.
type input struct {
	bytes []byte
	ref   string
}

// knownLimits are the limits of a balancer that has a blob store.
type knownLimits struct {
	*pb.ServerLimits
	asked time.Time
}

// limitsLife is how long knownLimits are used.
const limitsLife = 10 * time.Second

// connected reports whether a call would be sent at once; false if that is unknown.
func (c *Client) connected() bool {
	conn, ok := c.conn.(interface{ GetState() connectivity.State })
	return ok && conn.GetState() == connectivity.Ready && c.life.Err() == nil
}

// payloadLimits returns the balancer's limits. Without a connection it waits for one, for as long
// as the connect timeout.
func (c *Client) payloadLimits(ctx context.Context) (*pb.ServerLimits, error) {
	if l := c.limits.Load(); c.connected() && l != nil && time.Since(l.asked) < limitsLife {
		return l.ServerLimits, nil
	}
	info := &pb.GetServerInfoResponse{}
	err := c.Invoke(ctx, pb.AdminService_GetServerInfo_FullMethodName, &pb.GetServerInfoRequest{}, info)
	if err == nil {
		err = checkRelease(c.target, info.GetFeatures())
	}
	if err == nil && info.GetLimits().GetMinBlobBytes() > 0 {
		c.limits.Store(&knownLimits{info.GetLimits(), time.Now()})
	}
	return info.GetLimits(), err
}

// send uploads a payload if it is large. Call end once the task is submitted.
func (c *Client) send(ctx context.Context, t transfer.Task, payload io.Reader) (in input, end func(), err error) {
	limits, err := c.payloadLimits(ctx)
	if err != nil {
		return in, nil, err
	}
	content, end, err := transfer.ContentOf(payload, 1<<20)
	if err != nil {
		return in, nil, &Error{Code: codes.InvalidArgument, Reason: string(reason.Payload), Message: "the payload can't be read: " + err.Error(), TaskID: t.ID, cause: err}
	}
	least := limits.GetMinBlobBytes()
	if least > 0 && content.Size() >= least {
		up, err := c.transferer().Upload(ctx, t, content)
		if err == nil {
			return input{ref: up.Ref}, end, nil
		}
		if fromStatus(err).Reason != string(reason.NoBlobs) {
			end()
			return in, nil, c.transferError(ctx, t.ID, err)
		}
		c.limits.Store(nil) // they were those of another balancer
		least = 0
	}
	defer end()
	if most := limits.GetMaxPayloadBytes(); least == 0 && content.Size() > most {
		return in, nil, &Error{
			Code: codes.InvalidArgument, Reason: string(reason.PayloadTooLarge), TaskID: t.ID,
			Message: fmt.Sprintf("the payload has %d bytes, and the balancer accepts at most %d; %s",
				content.Size(), most, remedy.Fit("raise its --max-payload; with --blobs it accepts more")),
		}
	}
	in.bytes, err = io.ReadAll(io.NewSectionReader(content, 0, content.Size()))
	return in, func() {}, err
}

// transferError converts the error of an upload or a download.
func (c *Client) transferError(ctx context.Context, id string, err error) error {
	why, code := "", codes.Unavailable
	switch {
	case errors.Is(err, transfer.ErrMissing):
		why, code = string(reason.BlobMissing), codes.NotFound
	case errors.Is(err, transfer.ErrUnavailable):
		why = string(reason.BlobsUnavailable)
	default:
		return c.callError(ctx, id, err)
	}
	return &Error{Code: code, Reason: why, Message: err.Error(), TaskID: id, cause: err}
}

// submitLarge makes the unary call. It repeats the call if the task never ran, or may run
// twice.
func (c *Client) submitLarge(ctx context.Context, t *Task, in input) (*pb.SubmitResponse, error) {
	req := (*convert.Task)(t).Submit()
	req.Payload, req.PayloadRef, req.DownloadResult = in.bytes, in.ref, true
	req.Linger = nil // the balancer can't tell a broken call from a cancelled one
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.life, cancel)()
	// Complete waits for the balancer and its blob store, which Submit does not. It is needed
	// only if one of them has gone away during the upload.
	checked, check := in.ref == "", !c.connected()
	for {
		if check && !checked {
			if err := c.transferer().Complete(ctx, in.ref); err != nil {
				return nil, c.transferError(ctx, t.ID, err)
			}
			checked = true
		}
		resp, err := c.tasks.Submit(ctx, req, grpc.MaxCallRecvMsgSize(maxReceived))
		if err == nil {
			return resp, nil
		}
		e := fromStatus(err)
		if check = e.Reason == string(reason.BlobsUnavailable) && e.Metadata["attempts"] == "0"; check && !checked {
			continue
		}
		neverRan := e.Reason == string(reason.Draining) && (e.Metadata["attempts"] == "" || e.Metadata["attempts"] == "0")
		broken := isBreak(e) && !tooLarge(e) // after the headers, a break at a proxy is not UNAVAILABLE
		if broken && failedCheck(err) {
			neverRan, broken = true, false
		}
		switch {
		case ctx.Err() != nil || !neverRan && !broken && !(t.Idempotent && e.Reason == string(reason.Draining)):
			return nil, c.callError(ctx, t.ID, err)
		case broken && !t.Idempotent:
			return nil, errFateUnknown(t.ID, err)
		}
		select {
		case <-time.After(min(max(e.RetryAfter, 20*time.Millisecond), time.Second)):
		case <-ctx.Done():
		}
		// This waits for a balancer, for as long as the connect timeout.
		if err := c.Invoke(ctx, pb.AdminService_GetServerInfo_FullMethodName, &pb.GetServerInfoRequest{}, &pb.GetServerInfoResponse{}); err != nil {
			return nil, err
		}
	}
}

// maxReceived is the largest response, in bytes.
const maxReceived = 1<<31 - 1

// EnqueueLarge is Enqueue for a payload of any size, as described at SubmitLarge. t.Payload
// must be nil.
func (c *Client) EnqueueLarge(ctx context.Context, t DurableTask, payload io.Reader) (Enqueued, error) {
	fresh := t.ID == ""
	if fresh {
		t.ID = newID()
	}
	in, end, err := c.send(ctx, transfer.Task{Function: t.Function, ID: t.ID}, payload)
	if err != nil {
		return Enqueued{ID: t.ID, Err: err}, err
	}
	defer end()
	t.Payload = in.bytes
	k, err := c.newEnqueuing(ctx, &t)
	if err != nil {
		return Enqueued{ID: t.ID, Err: err}, err
	}
	k.wire.PayloadRef, k.wire.FreshId = in.ref, fresh
	if in.ref != "" {
		c.batches.alone(c, k)
	} else {
		c.batch(k)
	}
	r := c.enqueued(ctx, k)
	return r, r.Err
}

// WaitLarge is Wait for a result of any size.
func (c *Client) WaitLarge(ctx context.Context, id string) (*Output, error) {
	t, err := c.wait(ctx, id)
	if err != nil {
		return nil, err
	}
	out := &Output{}
	if out.Outcome, err = outcomeOf(t); err != nil {
		return nil, err
	}
	var from *pb.Download
	if t.GetResultBlob() != nil {
		resp, err := callWithRetry(ctx, c, id, pb.NewPayloadServiceClient(c.guard).PrepareDownload, &pb.PrepareDownloadRequest{TaskId: id})
		if err != nil {
			return nil, err
		}
		from = resp.GetDownload()
	}
	c.open(ctx, out, out.Result, from)
	return out, nil
}

// fetchResult puts a result in the blob store into t, unless that is too large for memory.
func (c *Client) fetchResult(ctx context.Context, t *pb.Task) error {
	id := t.GetTaskId()
	switch size := t.GetResultBlob().GetSizeBytes(); {
	case t.GetResultBlob() == nil:
		return nil
	case size > dial.MaxMessage:
		return &Error{
			Code: codes.FailedPrecondition, Reason: string(reason.ResultIsBlob), TaskID: id,
			Message: fmt.Sprintf("the result has %d bytes, too many for memory; use WaitLarge in Go, or reparto wait -o FILE", size),
		}
	}
	out, err := c.WaitLarge(ctx, id)
	if err != nil {
		return err
	}
	defer func() { _ = out.Close() }() // it was only read
	t.Result, err = io.ReadAll(out)
	return err
}

// open makes the result readable: its bytes, or a download if from is not nil.
func (c *Client) open(ctx context.Context, out *Output, result []byte, from *pb.Download) {
	out.Result = nil
	if from == nil {
		out.Size, out.ReadCloser = int64(len(result)), io.NopCloser(bytes.NewReader(result))
		return
	}
	out.Size = from.GetSizeBytes()
	out.ReadCloser = &downloaded{c.transferer().Download(ctx, from), c, ctx, out.TaskID}
}

// downloaded converts the errors of a download.
type downloaded struct {
	io.ReadCloser
	c   *Client
	ctx context.Context
	id  string
}

func (d *downloaded) Read(p []byte) (int, error) {
	n, err := d.ReadCloser.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		err = d.c.transferError(d.ctx, d.id, err)
	}
	return n, err
}
