package transfer

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"

	pb "reparto/gen/reparto/v1"
)

// balancer answers each PrepareUpload with a part at that URL, and accepts all else.
type balancer string

func (b balancer) Invoke(_ context.Context, _ string, req, resp any, _ ...grpc.CallOption) error {
	if r, ok := resp.(*pb.PrepareUploadResponse); ok {
		r.Ref = "ref"
		r.Parts = []*pb.UploadPart{{Url: string(b), SizeBytes: req.(*pb.PrepareUploadRequest).GetSizeBytes()}}
	}
	return nil
}

func (balancer) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, errors.ErrUnsupported
}

func TestUpload_StoreRefuses_EndsSoonWithoutSendingTheContent(t *testing.T) {
	var requests, refusals atomic.Int32
	store := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if requests.Add(1) <= refusals.Load() {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		_, _ = io.Copy(io.Discard, r.Body)
	}))
	defer store.Close()
	content := io.NewSectionReader(bytes.NewReader(make([]byte, 8<<20)), 0, 8<<20)
	for _, c := range []struct {
		name            string
		refusals, tries int32
		bytes           int64
		want            error
	}{
		{"an expired URL is replaced", 1, 2, content.Size(), nil},
		{"each URL is refused", 1000, maxRenewals + 1, 0, ErrUnavailable},
	} {
		var sent atomic.Int64
		requests.Store(0)
		refusals.Store(c.refusals)
		up := New(balancer(store.URL+"/secret"), Options{Sent: func(n, _ int64) { sent.Store(n) }})
		_, err := up.Upload(t.Context(), Task{Function: "f"}, content)
		if !errors.Is(err, c.want) || requests.Load() != c.tries || sent.Load() != c.bytes {
			t.Errorf("%s: %v after %d requests with %d bytes", c.name, err, requests.Load(), sent.Load())
		}
		if err != nil && (!strings.Contains(err.Error(), "check the clocks") || strings.Contains(err.Error(), "secret")) {
			t.Errorf("%s: the error is %q", c.name, err)
		}
	}
}
