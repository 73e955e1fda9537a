package api_test

import (
	"crypto/sha256"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/blob"
	"reparto/internal/blob/blobtest"
	"reparto/internal/blob/file"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/payloads"
	"reparto/internal/store/memory"
)

// An end user can use its own uploads, and those of no other user of the app.
func TestPayloadRef_OfAnEndUser_IsForThisUser(t *testing.T) {
	web := httptest.NewUnstartedServer(nil)
	store, err := file.Open(t.TempDir(), "http://"+web.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	web.Config.Handler = store
	web.Start()
	t.Cleanup(func() { web.Close(); _ = store.Close() })
	p := payloads.New(store, payloads.Options{})
	d, as := endUsers(t)
	h := serve(t, dispatch.Options{Store: memory.New(), Blobs: p}, api.Options{Directory: d, Payloads: p})

	const content = "a picture"
	digest := sha256.Sum256([]byte(content))
	up, err := pb.NewPayloadServiceClient(h.conn).PrepareUpload(as(h.ctx, "alice"), &pb.PrepareUploadRequest{
		SizeBytes: int64(len(content)), Sha256: digest[:], Function: "f",
	})
	if err != nil {
		t.Fatal(err)
	}
	part := blob.Part{Request: blob.Request{URL: up.Parts[0].Url, Header: up.Parts[0].Headers}}
	if code := blobtest.Put(h.ctx, t, part, strings.NewReader(content), int64(len(content))); code != http.StatusOK {
		t.Fatalf("upload: status %d", code)
	}
	for _, c := range []struct {
		who  string
		want codes.Code
	}{{"bob", codes.NotFound}, {"alice", codes.OK}} {
		resp, err := h.tasks.Enqueue(as(h.ctx, c.who), &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{{Function: "f", PayloadRef: up.Ref}}})
		if err != nil || codes.Code(resp.Results[0].GetError().GetCode()) != c.want {
			t.Errorf("%s enqueues a task with the upload of alice: %v, %v; want %v", c.who, resp, err, c.want)
		}
	}
}
