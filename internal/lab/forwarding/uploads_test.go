package forwarding

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/blob/stores"
	"reparto/internal/server"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

const (
	inlineLimit = 100_000
	uploadLimit = 8_000_000
	uploadSize  = 5_000_000
)

// uploading is a balancer with a blob store in a directory.
type uploading struct {
	*balancer
	dir string
}

func startUploading(t *testing.T, changes ...func(*server.Options)) uploading {
	t.Helper()
	dir := t.TempDir()
	o := server.Options{Blobs: server.Blobs{Location: "file:" + dir, Max: uploadLimit, Stores: stores.All{}}}
	o.Dispatch.MaxPayload = inlineLimit
	for _, change := range changes {
		change(&o)
	}
	return uploading{startBalancer(t, o), filepath.Join(dir, "objects")}
}

// parts returns the files that have the contents of objects, also unfinished ones.
func (u uploading) parts() (names []string) {
	_ = filepath.WalkDir(u.dir, func(name string, d fs.DirEntry, err error) error { // objects go meanwhile
		isProbe := strings.Contains(name, "/doctor/") // the balancer checks the store as it starts
		if err == nil && !d.IsDir() && d.Name() != "+about" && !isProbe {
			names = append(names, name)
		}
		return nil
	})
	return names
}

func (u uploading) awaitObjects(n int) {
	u.t.Helper()
	testkit.Eventually(u.t, fmt.Sprintf("the store has %d objects", n), func() bool { return len(u.parts()) == n })
}

func noise(size int64) io.Reader { return io.LimitReader(rand.NewChaCha8([32]byte{}), size) }

// summary returns the size and the digest of a content.
func summary(r io.Reader) string {
	digest := sha256.New()
	n, err := io.Copy(digest, r)
	return fmt.Sprintf("%d %x whole=%t", n, digest.Sum(nil), err == nil)
}

// post sends a body with this Content-Length, or with -1 in chunks.
func (b *balancer) post(ctx context.Context, path string, body io.Reader, length int64, headers ...string) answer {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+b.http+path, body)
	if err != nil {
		return answer{err: err}
	}
	req.ContentLength = length
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		req.Header.Add(name, value)
	}
	return read(b.client.Do(req))
}

// workOn runs a worker whose function "sum" calls before, and returns the summary of its payload.
func (u uploading) workOn(before func(context.Context)) {
	ready := make(chan struct{}, 1)
	sum := func(ctx context.Context, _ worker.Task, in io.Reader, out io.Writer) error {
		before(ctx)
		_, err := io.WriteString(out, summary(in))
		return err
	}
	testkit.Background(u.t, func(ctx context.Context) error {
		return worker.Run(ctx, u.conn, nil, worker.Options{
			Streams: map[string]worker.StreamHandler{"sum": sum}, DrainTimeout: time.Second,
			OnRegistered: func(worker.Registration) { ready <- struct{}{} },
		})
	})
	testkit.Receive(u.t, "the worker is registered", ready)
}

func TestUpload_EachRouteAndSize_ArrivesWholeAndLeavesNoObject(t *testing.T) {
	for _, isHTTP2 := range []bool{false, true} {
		u := startUploading(t)
		if isHTTP2 {
			u.useHTTP2()
		}
		u.serve(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, summary(r.Body)) })
		u.workOn(func(context.Context) {})
		for _, path := range []string{"/http/llm/up", "/v1/functions/sum", "/v1/streams/sum"} {
			for _, size := range []int64{inlineLimit, inlineLimit + 1, uploadLimit} {
				for _, length := range []int64{size, -1} {
					u.post(t.Context(), path, noise(size), length).want(t, http.StatusOK, summary(noise(size)))
					u.awaitObjects(0)
				}
			}
		}
	}
}

func TestUpload_TooLarge_AdvisesTheFlagThatHelps(t *testing.T) {
	var o server.Options
	o.Dispatch.MaxPayload = inlineLimit
	without, with := startBalancer(t, o), startUploading(t)
	for _, b := range []*balancer{without, with.balancer} {
		b.useHTTP2() // with HTTP/1.1, the client may see the closed connection before the answer
		b.serve(func(http.ResponseWriter, *http.Request) { t.Error("the server has got the request") })
	}
	for _, path := range []string{"/http/llm/up", "/v1/functions/sum"} {
		for _, length := range []int64{uploadLimit + 1, -1} {
			without.post(t.Context(), path, noise(uploadLimit+1), length).want(t, http.StatusRequestEntityTooLarge, "--blobs")
			with.post(t.Context(), path, noise(uploadLimit+1), length).want(t, http.StatusRequestEntityTooLarge, "--blob-max")
			with.awaitObjects(0)
		}
	}
}

func TestUpload_NoWorkerAcceptsTheSize_CallIsRefusedAndJobWaits(t *testing.T) {
	u := startUploading(t, func(o *server.Options) { o.Dispatch.Balance.FitWait = time.Millisecond })
	s := startServer(t, "127.0.0.1:0", func(http.ResponseWriter, *http.Request) {})
	u.startWorker(u.conn, s.URL, worker.Options{Slots: 1, MaxPayload: 1000}).WaitFor(t, "registered")
	testkit.Register(t.Context(), t, u.conn, &pb.Register{WorkerId: "small", Functions: []string{"sum"}, Slots: 1})
	job := u.post(t.Context(), "/v1/functions/sum", noise(uploadSize), uploadSize, "Prefer: respond-async", "Idempotency-Key: job")
	job.want(t, http.StatusAccepted, "")

	for path, status := range map[string]int{"/http/llm/up": 413, "/v1/functions/sum": 422, "/v1/streams/sum": 422} {
		u.post(t.Context(), path, noise(uploadSize), uploadSize).want(t, status, "PAYLOAD_TOO_LARGE_FOR_WORKER")
		u.awaitObjects(1)
	}
	u.do("GET", "/v1/tasks/job", "").want(t, http.StatusOK, "QUEUED")
}

func TestUpload_CallEndsBadly_LeavesNoObject(t *testing.T) {
	u, arrived := startUploading(t), make(chan struct{}, 1)
	u.serve(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		if r.URL.Path == "/v1/crash" {
			panic(http.ErrAbortHandler)
		}
		arrived <- struct{}{}
		<-r.Context().Done()
	})
	u.post(t.Context(), "/v1/functions/none", noise(uploadSize), -1).want(t, http.StatusServiceUnavailable, "NO_WORKER")
	u.awaitObjects(0)

	sender, body := io.Pipe()
	go func() {
		_, _ = io.Copy(body, noise(uploadSize))
		u.awaitObjects(1)
		body.CloseWithError(iotest.ErrTimeout)
	}()
	if a := u.post(t.Context(), "/http/llm/up", sender, -1); a.err == nil {
		t.Errorf("a body that breaks off gets %d", a.status)
	}
	u.awaitObjects(0)

	waiting, leave := context.WithCancel(t.Context())
	defer leave()
	go u.post(waiting, "/http/llm/up", noise(uploadSize), uploadSize)
	testkit.Receive(t, "the server has the request", arrived)
	u.awaitObjects(1)
	leave()
	u.awaitObjects(0)

	u.post(t.Context(), "/http/llm/crash", noise(uploadSize), -1).want(t, http.StatusBadGateway, "")
	u.awaitObjects(0)
}

func TestUpload_ObjectIsDamaged_ServerGetsNoWholeRequest(t *testing.T) {
	u, got, release := startUploading(t), make(chan error, 1), make(chan struct{})
	holds := make(chan struct{})
	u.serve(func(_ http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			close(holds)
			<-release
			return
		}
		_, err := io.Copy(io.Discard, r.Body)
		got <- err
		panic(http.ErrAbortHandler)
	})
	u.later(http.MethodGet, "/http/llm/hold")
	testkit.Receive(t, "the only slot is taken", holds)
	answered := make(chan answer, 1)
	go func() { answered <- u.post(t.Context(), "/http/llm/up", noise(uploadSize), uploadSize) }()
	testkit.Eventually(t, "the request waits", func() bool { return u.function().GetQueued() == 1 })
	if err := os.WriteFile(u.parts()[0], make([]byte, uploadSize), 0o600); err != nil {
		t.Fatal(err)
	}
	close(release)
	if testkit.Receive(t, "the server has read the request", got) == nil {
		t.Error("the server has got a whole request with wrong bytes")
	}
	testkit.Receive(t, "the answer", answered).want(t, http.StatusBadGateway, "BLOB_MISSING")
}

func TestUpload_Job_KeepsOnlyItsOwnObject(t *testing.T) {
	u, want := startUploading(t), summary(noise(uploadSize))
	enqueue := func(size int64, prefer string) answer {
		return u.post(t.Context(), "/v1/functions/sum", noise(size), size, "Prefer: "+prefer, "Idempotency-Key: job")
	}
	enqueue(uploadSize, "respond-async").want(t, http.StatusAccepted, "job")
	enqueue(uploadSize, "respond-async").want(t, http.StatusAccepted, "job")
	enqueue(uploadSize-1, "respond-async").want(t, http.StatusConflict, "")
	u.awaitObjects(1)
	u.workOn(func(context.Context) {})
	enqueue(uploadSize, "wait=30").want(t, http.StatusOK, want)
	u.awaitObjects(1)
}

func TestUpload_CallerWithAKeyLeavesAndReturns_CallKeepsItsObjectUntilItEnds(t *testing.T) {
	u, begun, goOn := startUploading(t), make(chan struct{}, 1), make(chan struct{})
	u.workOn(func(ctx context.Context) {
		begun <- struct{}{}
		select {
		case <-goOn:
		case <-ctx.Done():
		}
	})
	call := func(ctx context.Context) answer {
		return u.post(ctx, "/v1/functions/sum", noise(uploadSize), uploadSize, "Idempotency-Key: call")
	}
	waiting, leave := context.WithCancel(t.Context())
	defer leave()
	go call(waiting)
	testkit.Receive(t, "the handler has begun", begun)
	leave()
	answered := make(chan answer, 1)
	go func() { answered <- call(t.Context()) }()
	u.awaitObjects(2)
	close(goOn)
	testkit.Receive(t, "the answer", answered).want(t, http.StatusOK, summary(noise(uploadSize)))
	u.awaitObjects(1) // the first one goes when the balancer has forgotten the key
}
