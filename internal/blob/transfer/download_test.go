package transfer

import (
	"crypto/sha256"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	pb "reparto/gen/reparto/v1"
)

func TestDownload_StoreFailsInTheMiddle_NeverEndsWithWrongContent(t *testing.T) {
	const content = "0123456789"
	digest := sha256.Sum256([]byte(content))
	serve := func(text string) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			http.ServeContent(w, r, "", time.Time{}, strings.NewReader(text))
		}
	}
	for name, c := range map[string]struct {
		rest http.HandlerFunc // answers after the first connection broke
		want error
	}{
		"unchanged":     {serve(content), nil},
		"range ignored": {func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, content) }, nil},
		"flipped":       {serve("0123456780"), ErrMissing},
		"truncated":     {serve("0123456"), ErrMissing},
		"longer":        {serve(content + "+"), ErrMissing},
		"deleted":       {http.NotFound, ErrMissing},
		"URL expired":   {func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) }, ErrUnavailable},
	} {
		t.Run(name, func(t *testing.T) {
			store := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.Header.Get("Range") != "" {
					c.rest(w, r)
					return
				}
				w.Header().Set("Content-Length", "10")
				io.WriteString(w, content[:5])
			}))
			defer store.Close()
			body := New(nil, Options{}).Download(t.Context(), &pb.Download{Url: store.URL + "/secret", SizeBytes: 10, Sha256: digest[:]})
			defer body.Close()
			got, err := io.ReadAll(body)
			if !errors.Is(err, c.want) || err == nil && string(got) != content || err != nil && strings.Contains(err.Error(), "secret") {
				t.Errorf("got %q, %v; want the error %v", got, err, c.want)
			}
		})
	}
}

// An empty object has no ranges: servers answer each request with 200 and no byte.
func TestDownload_ObjectEmptied_IsMissing(t *testing.T) {
	store := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer store.Close()
	body := New(nil, Options{}).Download(t.Context(), &pb.Download{Url: store.URL, SizeBytes: 10})
	defer body.Close()
	if _, err := io.ReadAll(body); !errors.Is(err, ErrMissing) {
		t.Errorf("got %v, want %v", err, ErrMissing)
	}
}

// A proxy without a backend closes each connection, which net/http reports as io.EOF. That must
// not count as the end of the object, or the outage would use up the attempts of tasks.
func TestDownload_StoreClosesConnections_IsUnavailable(t *testing.T) {
	store := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer store.Close()
	body := New(nil, Options{Patience: 2 * firstPause}).Download(t.Context(), &pb.Download{Url: store.URL, SizeBytes: 10})
	defer body.Close()
	if _, err := io.ReadAll(body); !errors.Is(err, ErrUnavailable) || errors.Is(err, io.EOF) {
		t.Errorf("got %v, want %v", err, ErrUnavailable)
	}
}

func TestDownload_ClosedEarly_NeverLooksComplete(t *testing.T) {
	content := make([]byte, 40<<10)
	digest := sha256.Sum256(content)
	for _, sent := range []int{len(content), 1} {
		store := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, _ = w.Write(content[:sent])
			if sent < len(content) { // the store hangs
				_ = http.NewResponseController(w).Flush()
				<-r.Context().Done()
			}
		}))
		body := New(nil, Options{Patience: time.Hour}).Download(t.Context(), &pb.Download{Url: store.URL, SizeBytes: int64(len(content)), Sha256: digest[:]})
		_, err := body.Read(make([]byte, 1))
		if err := errors.Join(err, body.Close()); err != nil {
			t.Error(err)
		}
		if rest, err := io.ReadAll(body); err == nil || len(rest) > 0 {
			t.Errorf("after Close: %d bytes, %v", len(rest), err)
		}
		store.Close()
	}
}
