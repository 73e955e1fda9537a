package admin

import (
	"context"
	"iter"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/convert"
	"reparto/internal/wire/paging"
)

// Blob is a payload or a result in the balancer's blob store.
type Blob struct {
	Key  string `json:"key"`
	Size int64  `json:"size_bytes"`
	// Created is when it was uploaded, by the clock of the store.
	Created time.Time `json:"create_time"`
	// TaskID is the task that it belongs to; empty if the balancer has not made it.
	TaskID string `json:"task_id"`
	// Used means that the task exists, so the object stays.
	Used bool `json:"used"`
	// KeepUntil is when it may be deleted if the task does not exist by then.
	KeepUntil time.Time `json:"keep_until"`
	// Foreign means that it was uploaded for another store of tasks, so only CollectForeignBlobs deletes it.
	Foreign bool `json:"foreign"`
}

// Blobs yields the objects in the balancer's blob store, ordered by key, which begins with the
// day. It requests one page at a time and ends at the first error, which has reason NO_BLOBS if
// there is no blob store.
func (a *Admin) Blobs(ctx context.Context) iter.Seq2[Blob, error] {
	return paging.All(func(token string) ([]*pb.StoredBlob, string, error) {
		req, resp := &pb.ListBlobsRequest{PageSize: paging.Size, PageToken: token}, &pb.ListBlobsResponse{}
		err := a.client.Invoke(ctx, pb.PayloadService_ListBlobs_FullMethodName, req, resp)
		return resp.GetBlobs(), resp.GetNextPageToken(), err
	}, func(b *pb.StoredBlob) Blob {
		return Blob{
			Key: b.GetKey(), Size: b.GetSizeBytes(), Created: convert.Time(b.GetCreateTime()), TaskID: b.GetTaskId(), Used: b.GetUsed(), KeepUntil: convert.Time(b.GetKeepUntil()),
			Foreign: b.GetForeign(),
		}
	})
}

// Collected is the result of CollectBlobs.
type Collected struct {
	Blobs     int64 `json:"blobs"`
	Bytes     int64 `json:"bytes"`
	KeptBlobs int64 `json:"kept_blobs"`
	KeptBytes int64 `json:"kept_bytes"`
	// ForeignBlobs are those of KeptBlobs that stay only because they belong to another store.
	ForeignBlobs int64 `json:"foreign_blobs"`
	ForeignBytes int64 `json:"foreign_bytes"`
}

// CollectBlobs deletes the objects that belong to no task any more, and returns their number.
// The balancer does so by itself once they are a day old; this call frees those of deleted jobs at once.
// With dryRun it deletes nothing.
func (a *Admin) CollectBlobs(ctx context.Context, dryRun bool) (Collected, error) {
	return a.collectBlobs(ctx, &pb.CollectBlobsRequest{DryRun: dryRun})
}

// CollectForeignBlobs is like CollectBlobs, but also deletes the objects of other stores. Call it only if no other store
// uses the blob store any more.
func (a *Admin) CollectForeignBlobs(ctx context.Context, dryRun bool) (Collected, error) {
	return a.collectBlobs(ctx, &pb.CollectBlobsRequest{DryRun: dryRun, Foreign: true})
}

func (a *Admin) collectBlobs(ctx context.Context, req *pb.CollectBlobsRequest) (Collected, error) {
	resp := &pb.CollectBlobsResponse{}
	err := a.client.Invoke(ctx, pb.PayloadService_CollectBlobs_FullMethodName, req, resp)
	return Collected{
		Blobs: resp.GetBlobs(), Bytes: resp.GetBytes(), KeptBlobs: resp.GetKeptBlobs(), KeptBytes: resp.GetKeptBytes(),
		ForeignBlobs: resp.GetForeignBlobs(), ForeignBytes: resp.GetForeignBytes(),
	}, err
}
