package transfer

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"

	"go.uber.org/goleak"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/blob"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// numbered is an endless content of zeros, in which each MiB begins with its number.
type numbered struct{}

func (numbered) ReadAt(p []byte, offset int64) (int, error) {
	clear(p)
	for n := (offset + 1<<20 - 1) >> 20; n<<20 < offset+int64(len(p)); n++ {
		p[n<<20-offset] = byte(n + 1)
	}
	return len(p), nil
}

func TestDescribe_SizesAroundAPart_EqualsTheSimpleWay(t *testing.T) {
	for _, size := range []int64{0, 1, blob.PartSize, blob.PartSize + 1} {
		want, _ := blob.Describe(io.NewSectionReader(numbered{}, 0, size))
		if got, err := describe(t.Context(), io.NewSectionReader(numbered{}, 0, size)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%d bytes: got %v, %v; want %v", size, got, err, want)
		}
	}
}

func TestDescribe_Cancelled_Ends(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := describe(ctx, io.NewSectionReader(numbered{}, 0, blob.MaxSize)); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}

// The store answers only when it has partsAtOnce requests, and fails one of them.
func TestUpload_SeveralParts_AreSentTogetherAndCountedOnce(t *testing.T) {
	var requests atomic.Int32
	together := make(chan struct{})
	store := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if got, _ := io.ReadAll(r.Body); "/"+string(got) != r.URL.Path {
			t.Errorf("part %s contains %q", r.URL.Path, got)
		}
		if requests.Add(1) == partsAtOnce {
			w.WriteHeader(http.StatusServiceUnavailable)
			close(together)
		}
		select {
		case <-together:
		case <-r.Context().Done():
		}
	}))
	defer store.Close()
	const content = "abcdefg"
	var parts []*pb.UploadPart
	for i, c := range content {
		parts = append(parts, &pb.UploadPart{Url: store.URL + "/" + string(c), Offset: int64(i), SizeBytes: 1})
	}
	var last int64
	u := upload{t: New(nil, Options{Sent: func(n, _ int64) { last = n }}), content: strings.NewReader(content)}
	if n, err := u.parts(t.Context(), parts); err != nil || n != len(parts) || last != int64(len(content)) {
		t.Errorf("%d parts with %d bytes, %v", n, last, err)
	}
}
