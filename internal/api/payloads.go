package api

import (
	"context"
	"errors"
	"time"
	"uuid"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/timestamppb"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/admission"
	"reparto/internal/blob"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/payloads"
)

var (
	errNoBlobs = errors.New("the balancer has no blob store; send the payload with the task, or start the balancer with --blobs")
	errIsBlob  = errors.New("the result is in the blob store and too large for a message; set blobs in GetTask or WaitTask, or use a newer client")
)

// downloadTime is how long the URLs for clients are valid. A download that has begun may take
// longer.
const downloadTime = 12 * time.Hour

func (s *Payloads) PrepareUpload(ctx context.Context, req *pb.PrepareUploadRequest) (*pb.PrepareUploadResponse, error) {
	caller := admission.From(ctx)
	r := payloads.Request{Principal: caller.Owner(), Limit: caller.BlobBytes(), TaskID: req.GetTaskId(), Result: req.GetResult()}
	if err := task.CheckFunction(req.GetFunction()); err != nil {
		return nil, Refuse(err)
	}
	may := caller.MaySubmit
	if req.GetResult() {
		may = caller.MayRun
	}
	if err := may(req.GetFunction()); err != nil {
		return nil, Refuse(err)
	}
	if r.TaskID == "" {
		r.TaskID = uuid.NewV7().String()
	} else if err := task.CheckID(r.TaskID); err != nil {
		return nil, Refuse(err)
	}
	var err error
	if r.Object, err = described(req); err != nil {
		return nil, err
	}
	if req.GetRef() != "" {
		u, err := task.ParseRef("ref", req.GetRef())
		if err != nil {
			return nil, Refuse(err)
		}
		r.Again = &u
	}
	if s.opt.Payloads == nil {
		return nil, Refuse(errNoBlobs)
	}
	u, parts, err := s.opt.Payloads.Upload(ctx, r)
	if err != nil {
		return nil, s.blobError(ctx, err)
	}
	resp := &pb.PrepareUploadResponse{Ref: u.Ref(), TaskId: r.TaskID}
	for _, p := range parts {
		resp.Parts = append(resp.Parts, &pb.UploadPart{
			Url: p.URL, Headers: p.Header, Offset: p.Offset, SizeBytes: p.Size, ExpireTime: timestamppb.New(p.Expires),
		})
	}
	return resp, nil
}

// described returns the size and the digests in a request.
func described(req *pb.PrepareUploadRequest) (o blob.Object, err error) {
	if req.GetSizeBytes() < 0 {
		return o, Invalid("size_bytes", "is negative; give the number of bytes")
	}
	if len(req.GetSha256()) != len(o.SHA256) {
		return o, Invalid("sha256", "does not have 32 bytes; give the SHA-256 of the content")
	}
	o.Size, o.SHA256 = req.GetSizeBytes(), [32]byte(req.GetSha256())
	for _, part := range req.GetPartSha256() {
		if len(part) != len(o.SHA256) {
			return o, Invalid("part_sha256", "has an entry without 32 bytes; give the SHA-256 of each part")
		}
		o.Parts = append(o.Parts, [32]byte(part))
	}
	return o, nil
}

func (s *Payloads) CompleteUpload(ctx context.Context, req *pb.CompleteUploadRequest) (*pb.CompleteUploadResponse, error) {
	u, err := task.ParseRef("ref", req.GetRef())
	if err == nil && s.opt.Payloads == nil {
		err = errNoBlobs
	}
	if err != nil {
		return nil, Refuse(err)
	}
	if _, err := s.opt.Payloads.Accept(ctx, u, admission.From(ctx).Owner(), payloads.TaskOf(u.Key), time.Time{}); err != nil {
		return nil, s.blobError(ctx, err)
	}
	return &pb.CompleteUploadResponse{}, nil
}

func (s *Payloads) PrepareDownload(ctx context.Context, req *pb.PrepareDownloadRequest) (*pb.PrepareDownloadResponse, error) {
	if err := task.CheckID(req.GetTaskId()); err != nil {
		return nil, Refuse(err)
	}
	r, err := seen(ctx, s.backend, req.GetTaskId())
	if err == nil {
		r, err = withPresentPayload(ctx, s.backend, r)
	}
	if err != nil {
		return nil, failed(ctx, s.log.log, err)
	}
	if who := admission.From(ctx); !who.SeesContent(r.Owner) && !answers(who, r) {
		return nil, NewRefusal(codes.PermissionDenied, reason.MayNotAdminister, "the caller may not see payloads and results of others: give its principal payloads: true")
	}
	b := r.Outcome.Blob
	if req.GetPayload() {
		b = r.Blob
	}
	if b == nil {
		return nil, Refuse(dispatch.ErrBlobMissing)
	}
	d, err := s.download(ctx, b)
	return &pb.PrepareDownloadResponse{Download: d}, err
}

func (s *Payloads) download(ctx context.Context, b *task.Blob) (*pb.Download, error) {
	if s.opt.Payloads == nil {
		return nil, Refuse(errNoBlobs)
	}
	d, err := s.opt.Payloads.Download(ctx, b, downloadTime)
	if err != nil {
		return nil, s.blobError(ctx, err)
	}
	return DownloadToWire(d), nil
}

// DownloadToWire converts the place of a payload; nil if there is none.
func DownloadToWire(d *dispatch.Download) *pb.Download {
	if d == nil {
		return nil
	}
	return &pb.Download{Url: d.URL, Headers: d.Header, SizeBytes: d.Blob.Size, Sha256: d.Blob.SHA256[:]}
}

func blobToWire(b *task.Blob) *pb.Blob {
	if b == nil {
		return nil
	}
	return &pb.Blob{SizeBytes: b.Size, Sha256: b.SHA256[:]}
}

// blobError converts an error of the blob store.
func (s *Payloads) blobError(ctx context.Context, err error) error {
	if over := ctx.Err(); over != nil {
		return failed(ctx, s.log.log, over)
	}
	if errors.Is(err, payloads.ErrTooMuch) {
		return &refusal{code: codes.ResourceExhausted, reason: string(reason.BlobLimit), message: err.Error(), retryAfter: time.Minute}
	}
	if r := Refuse(err); IsRefusal(r) {
		return r
	}
	return &refusal{code: codes.Unavailable, reason: string(reason.BlobsUnavailable), message: err.Error(), retryAfter: retryHint}
}

// upload reads the reference to a payload, if there is one. It sets the task's Blob, and its
// ID unless the client chose one.
func (s *Payloads) upload(t *task.Task, ref string, id *string) (*task.Upload, error) {
	if ref == "" {
		return nil, nil
	}
	u, err := task.ParseRef("payload_ref", ref)
	if err == nil && s.opt.Payloads == nil {
		err = errNoBlobs
	}
	if err != nil {
		return nil, Refuse(err)
	}
	if *id == "" {
		*id = payloads.TaskOf(u.Key)
	}
	if u.ID == bodyOfCall {
		t.BlobIsBody, u.ID = true, ""
	}
	t.Blob = &u.Blob
	return &u, nil
}

// accept checks that the payload of a task was uploaded; u is nil if it is not in the blob
// store.
func (s *Payloads) accept(ctx context.Context, t *task.Task, u *task.Upload) error {
	if u == nil {
		return nil
	}
	var deadline time.Time
	if t.Durable == nil {
		deadline = t.Deadline
	} else if err := s.opt.Payloads.MayStore(ctx, *u); err != nil {
		return Refuse(err)
	}
	if _, err := s.opt.Payloads.Accept(ctx, *u, t.Owner, t.ID, deadline); err != nil {
		err = s.blobError(ctx, err)
		if r, ok := errors.AsType[*refusal](err); ok && r.reason == string(reason.BlobsUnavailable) {
			r.metadata = map[string]string{"attempts": "0"} // unlike with a result, the client may repeat the task
		}
		return err
	}
	if t.BlobIsBody { // no earlier task has had it
		return nil
	}
	if err := s.opt.Payloads.Hold(ctx, *u, t.Durable != nil); err != nil {
		return failed(ctx, s.log.log, err)
	}
	return nil
}

// maxAccepts is how many payloads of a batch are checked at a time.
const maxAccepts = 16

// acceptAll is accept for the tasks of a batch. It returns the batch without those that it
// has refused.
func (s *Payloads) acceptAll(
	ctx context.Context, batch []dispatch.Enqueuing, places []*pb.Enqueued, uploads map[int]*task.Upload,
) ([]dispatch.Enqueuing, []*pb.Enqueued) {
	refused := make([]error, len(batch))
	var checks errgroup.Group
	checks.SetLimit(maxAccepts)
	for i, u := range uploads {
		checks.Go(func() error {
			refused[i] = s.accept(ctx, &batch[i].Task, u)
			return nil
		})
	}
	_ = checks.Wait() // the errors are in refused
	n := 0
	for i, err := range refused {
		if err != nil {
			s.Refusals.Task(ctx, err, 1)
			places[i].TaskId, places[i].Error = batch[i].Task.ID, FrameError(err)
			continue
		}
		batch[n], places[n] = batch[i], places[i]
		n++
	}
	return batch[:n], places[:n]
}

// maxCopies is how many results are copied from the blob store at a time.
const maxCopies = 4

// copied returns a payload or a result in the blob store, for a client that can't download it.
func (s *Payloads) copied(ctx context.Context, b *task.Blob) ([]byte, error) {
	if b.Size > int64(s.limits.MaxPayload) {
		return nil, Refuse(errIsBlob)
	}
	if s.opt.Payloads == nil {
		return nil, Refuse(errNoBlobs)
	}
	select {
	case s.copies <- struct{}{}:
		defer func() { <-s.copies }()
	case <-ctx.Done():
		return nil, failed(ctx, s.log.log, ctx.Err())
	}
	content, err := s.opt.Payloads.Read(ctx, b)
	if err != nil {
		return nil, s.blobError(ctx, err)
	}
	return content, nil
}

// submitBlob puts a result in the blob store into the response, or says where it is.
func (s *Payloads) submitBlob(ctx context.Context, resp *pb.SubmitResponse, b *task.Blob, download bool) (err error) {
	if deferResult(ctx, b, nil) {
		return nil
	}
	if download {
		resp.ResultDownload, err = s.download(ctx, b)
	} else {
		resp.Result, err = s.copied(ctx, b)
	}
	return err
}

// UseUpload makes an upload the output of a worker's answer. If the worker may not use it, the
// attempt fails.
func (s *Payloads) UseUpload(ctx context.Context, r *dispatch.Result, ref string) {
	if r.Failure != nil {
		return
	}
	u, err := task.ParseRef("ref", ref)
	if err == nil && s.opt.Payloads == nil {
		err = errNoBlobs
	}
	if err == nil {
		r.Blob, err = s.opt.Payloads.Result(u, admission.From(ctx).Owner(), r.TaskID)
	}
	if err != nil {
		r.Failure = &task.Failure{Reason: task.ReasonBlobMissing, Message: "the result: " + err.Error(), Retry: true}
	}
}

// maxKey is the longest key of an object, in bytes.
const maxKey = 1024

func (s *Payloads) ListBlobs(ctx context.Context, req *pb.ListBlobsRequest) (*pb.ListBlobsResponse, error) {
	limit, after, err := pageUpTo(req.GetPageSize(), req.GetPageToken(), maxKey)
	if err != nil {
		return nil, err
	}
	if s.opt.Payloads == nil {
		return nil, Refuse(errNoBlobs)
	}
	resp := &pb.ListBlobsResponse{}
	for e, err := range s.opt.Payloads.List(ctx, after, limit+1) {
		if err != nil {
			return nil, s.blobError(ctx, err)
		}
		if len(resp.Blobs) == limit {
			resp.NextPageToken = pageToken(resp.Blobs[limit-1].Key)
			break
		}
		resp.Blobs = append(resp.Blobs, &pb.StoredBlob{
			Key: e.Key, SizeBytes: e.Size, CreateTime: moment(e.Created), TaskId: e.TaskID, Used: e.Used, KeepUntil: moment(e.KeepUntil),
			Foreign: e.Foreign,
		})
	}
	return resp, nil
}

func (s *Payloads) CollectBlobs(ctx context.Context, req *pb.CollectBlobsRequest) (*pb.CollectBlobsResponse, error) {
	if s.opt.Payloads == nil {
		return nil, Refuse(errNoBlobs)
	}
	options := payloads.CollectOptions{DryRun: req.GetDryRun(), Foreign: req.GetForeign(), Abandoned: true}
	c, err := s.opt.Payloads.Collect(ctx, options)
	if err != nil {
		return nil, s.blobError(ctx, err)
	}
	return &pb.CollectBlobsResponse{
		Blobs: c.Deleted, Bytes: c.DeletedBytes, KeptBlobs: c.Kept, KeptBytes: c.KeptBytes,
		ForeignBlobs: c.Foreign, ForeignBytes: c.ForeignBytes,
	}, nil
}
