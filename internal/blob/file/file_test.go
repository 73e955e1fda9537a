package file

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"reparto/internal/blob"
	"reparto/internal/blob/blobtest"
	"reparto/internal/test/testkit"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// open returns a store in dir and serves its handler.
func open(t testing.TB, dir string) *Store {
	t.Helper()
	mux := http.NewServeMux()
	server := httptest.NewServer(mux)
	s, err := Open(dir, server.URL+"/blobs")
	if err != nil {
		t.Fatal(err)
	}
	mux.Handle("/blobs/", http.StripPrefix("/blobs", s))
	t.Cleanup(func() {
		http.DefaultClient.CloseIdleConnections()
		server.Close()
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

func TestStore_Suite(t *testing.T) {
	s := open(t, t.TempDir())
	for _, c := range append(blobtest.Cases, blobtest.ListAfterMissing) {
		t.Run(c.Name, func(t *testing.T) {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			c.Run(t, s)
			runtime.ReadMemStats(&after)
			// One case moves an object of 64 MiB up and down.
			if n := after.TotalAlloc - before.TotalAlloc; n > 16<<20 {
				t.Errorf("it took %d MiB of memory", n>>20)
			}
		})
	}
}

func TestHandler_SlowClient_IsNotCutByLimitsOfTheServer(t *testing.T) {
	const limit = 200 * time.Millisecond
	var s *Store
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { s.ServeHTTP(w, r) }))
	server.Config.ReadTimeout, server.Config.WriteTimeout = limit, limit
	server.Start()
	defer server.Close()
	s, err := Open(t.TempDir(), server.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	o, err := blob.Describe(strings.NewReader("content"))
	if err != nil {
		t.Fatal(err)
	}
	o.Key = "key"
	up, err := s.Upload(t.Context(), o, "", time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	testkit.Eventually(t, "a slow upload succeeds", func() bool { // on a busy machine the header may be late
		body, to := io.Pipe()
		pause := time.AfterFunc(limit*3/2, func() { _, _ = io.WriteString(to, "content"); _ = to.Close() })
		defer pause.Stop()
		return blobtest.Put(t.Context(), t, up.Parts[0], body, 7) == http.StatusOK
	})
	http.DefaultClient.CloseIdleConnections()
}

func TestStore_SameDirectory_AcceptsRequestsOfEachOther(t *testing.T) {
	dir := t.TempDir()
	a, b := open(t, dir), open(t, dir)
	o := blobtest.Store(t.Context(), t, a, "key", "content")
	get, err := a.Download(t.Context(), o.Key, time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	get.URL = strings.Replace(get.URL, a.url.String(), b.url.String(), 1)
	if code, got := blobtest.Get(t.Context(), t, get, ""); code != http.StatusOK || got != "content" {
		t.Errorf("the other store answers %d %q", code, got)
	}
	stranger := open(t, t.TempDir())
	get.URL = strings.Replace(get.URL, b.url.String(), stranger.url.String(), 1)
	if code, _ := blobtest.Get(t.Context(), t, get, ""); code != http.StatusForbidden {
		t.Errorf("a store of another directory answers %d", code)
	}
}

func TestHandler_SignedParametersChanged_AreRefused(t *testing.T) {
	s := open(t, t.TempDir())
	o, err := blob.Describe(strings.NewReader("content"))
	if err != nil {
		t.Fatal(err)
	}
	o.Key = "key"
	up, err := s.Upload(t.Context(), o, "", time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	good, err := url.Parse(up.Parts[0].URL)
	if err != nil {
		t.Fatal(err)
	}
	for name := range good.Query() {
		q := good.Query()
		q.Set(name, q.Get(name)+"0")
		bad := *good
		bad.RawQuery = q.Encode()
		part := up.Parts[0]
		part.URL = bad.String()
		if code := blobtest.Put(t.Context(), t, part, strings.NewReader("content"), 7); code != http.StatusForbidden {
			t.Errorf("%s changed: status %d", name, code)
		}
	}
	if code, _ := blobtest.Get(t.Context(), t, up.Parts[0].Request, ""); code != http.StatusForbidden {
		t.Errorf("GET with the request for PUT: status %d", code)
	}
}

func TestStore_FilesDamaged_IsNeverAWrongObject(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir)
	o := blobtest.Store(t.Context(), t, s, "key", "content")
	part := filepath.Join(dir, partName(o, 0))
	for name, damage := range map[string]func() error{
		"truncated": func() error { return os.WriteFile(part, []byte("cont"), 0o600) },
		"flipped":   func() error { return os.WriteFile(part, []byte("c0ntent"), 0o600) },
		"missing":   func() error { return os.Remove(part) },
	} {
		if err := damage(); err != nil {
			t.Fatal(err)
		}
		r, err := s.Read(t.Context(), o)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadAll(r); !errors.Is(err, blob.ErrDamaged) {
			t.Errorf("%s: %v", name, err)
		}
		_ = r.Close()
		blobtest.Store(t.Context(), t, s, "key", "content")
	}
}

func TestStore_DiskFull_SaysSoAndRecovers(t *testing.T) {
	dir := t.TempDir()
	if out, err := exec.Command("mount", "-t", "tmpfs", "-o", "size=1m", "tmpfs", dir).CombinedOutput(); err != nil {
		testkit.Missing(t, "mount", fmt.Errorf("%w: %s", err, out))
	}
	t.Cleanup(func() {
		if out, err := exec.Command("umount", dir).CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, out)
		}
	})
	s := open(t, dir)
	var refused atomic.Int64
	s.OnRefusal(refused.Store)
	o, err := blob.Describe(blobtest.Zeros(2 << 20))
	if err != nil {
		t.Fatal(err)
	}
	o.Key = "large"
	up, err := s.Upload(t.Context(), o, "", time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	if code := blobtest.Put(t.Context(), t, up.Parts[0], blobtest.Zeros(o.Size), o.Size); code != http.StatusInsufficientStorage && code != 0 {
		t.Errorf("upload to a full disk: status %d", code)
	}
	testkit.Eventually(t, "the refusal is reported", func() bool { return refused.Load() == o.Size })
	if large, small := s.Probe(t.Context(), o.Size), s.Probe(t.Context(), 100); !errors.Is(large, errNoRoom) || small != nil {
		t.Errorf("probes: %v for the large object, and %v for a small one", large, small)
	}
	blobtest.Store(t.Context(), t, s, "small", "content") // nothing of the large one is left

	if err := os.WriteFile(filepath.Join(dir, "other"), make([]byte, 1<<20), 0o600); err == nil {
		t.Fatal("the disk is not full")
	}
	found := s.Check(t.Context(), time.Hour)
	if len(found) != 1 || !strings.Contains(found[0].Said+found[0].Do, "disk is full") {
		t.Errorf("check: %+v", found)
	}
}

func TestOpen_InvalidAddress_IsAnError(t *testing.T) {
	for _, address := range []string{"", "localhost:8080", "ftp://host/", "http://host/?q"} {
		if _, err := Open(t.TempDir(), address); err == nil {
			t.Errorf("accepted: %q", address)
		}
	}
}

// A client that gets half of an object asks for the rest, so a damaged one must look missing.
func TestHandler_PartTruncated_AnswersNotFound(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir)
	blobtest.Store(t.Context(), t, s, "key", "0123456789")
	get, err := s.Download(t.Context(), "key", time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	parts, err := filepath.Glob(filepath.Join(dir, "objects", "key", "*.0000"))
	if err != nil || len(parts) != 1 {
		t.Fatal(parts, err)
	}
	if err := os.Truncate(parts[0], 5); err != nil {
		t.Fatal(err)
	}
	if code, body := blobtest.Get(t.Context(), t, get, ""); code != http.StatusNotFound {
		t.Errorf("status %d, %q", code, body)
	}
}
