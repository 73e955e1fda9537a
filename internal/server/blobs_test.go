package server

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	url2 "net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"reparto/client"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/blob/transfer"
	"reparto/internal/test/testkit"
	"reparto/internal/wire/dial"
	"reparto/worker"
)

// blobServer is a balancer with payloads in a directory.
type blobServer struct {
	*Server
	dir    string
	client *client.Client
	conn   *grpc.ClientConn
}

// startBlobs starts a balancer. Its blob store is in dir.
func startBlobs(t *testing.T, o Options) *blobServer {
	t.Helper()
	b := &blobServer{dir: t.TempDir()}
	o.Address, o.HTTP.Address = "localhost:0", "localhost:0"
	switch o.Blobs.Location {
	case "":
		o.Blobs.Location = "file:" + b.dir
	case "none":
		o.Blobs.Location = ""
	}
	running := serve(t, o)
	b.Server, b.client, b.conn = running.s, running.Client, running.conn
	return b
}

// work runs a worker until the test ends.
func (b *blobServer) work(t *testing.T, h worker.Handlers, o worker.Options) {
	t.Helper()
	testkit.Background(t, func(ctx context.Context) error { return worker.Run(ctx, b.conn, h, o) })
}

// upper is a StreamHandler.
func upper(_ context.Context, _ worker.Task, in io.Reader, out io.Writer) error {
	buffer := make([]byte, 64<<10)
	for {
		n, err := in.Read(buffer)
		if _, err := out.Write(bytes.ToUpper(buffer[:n])); err != nil {
			return err
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

func TestBlobs_LargePayload_GoesToAWorkerAndBack(t *testing.T) {
	t.Parallel()
	b := startBlobs(t, Options{})
	b.work(t, worker.Handlers{"plain": func(_ context.Context, t worker.Task) ([]byte, error) { return bytes.ToUpper(t.Payload), nil }},
		worker.Options{Streams: map[string]worker.StreamHandler{"upper": upper}})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for _, c := range []struct {
		function string
		size     int
	}{{"upper", 0}, {"upper", 1000}, {"upper", 5 << 20}, {"plain", 1 << 20}} {
		payload := strings.Repeat("reparto ", c.size/8)
		out, err := b.client.SubmitLarge(ctx, client.Task{Function: c.function}, strings.NewReader(payload))
		if err != nil {
			t.Fatalf("%s of %d bytes: %v", c.function, c.size, err)
		}
		wantUpper(t, out, payload)
		task, err := b.client.EnqueueLarge(ctx, client.DurableTask{Function: c.function}, io.MultiReader(strings.NewReader(payload)))
		if err != nil {
			t.Fatal(err)
		}
		if out, err = b.client.WaitLarge(ctx, task.ID); err != nil {
			t.Fatal(err)
		}
		wantUpper(t, out, payload)
		if small, err := b.client.Wait(ctx, task.ID); err != nil || string(small.Result) != strings.ToUpper(payload) {
			t.Errorf("Wait returns %d bytes, %v", len(small.Result), err)
		}
	}
	objects, err := filepath.Glob(filepath.Join(b.dir, "objects", "*", "*", "*"))
	objects = slices.DeleteFunc(objects, func(name string) bool { return strings.Contains(name, "/doctor/") })
	if err != nil || len(objects) != 8 { // payload and result of the two large sizes, twice
		t.Errorf("the blob store has %d objects, %v", len(objects), err)
	}
}

func wantUpper(t *testing.T, out *client.Output, payload string) {
	t.Helper()
	got, err := io.ReadAll(out)
	if err != nil || string(got) != strings.ToUpper(payload) || out.Size != int64(len(payload)) || out.WorkerID == "" {
		t.Errorf("%d bytes came back as %d of %d, %v: %+v", len(payload), len(got), out.Size, err, out.Outcome)
	}
	if err := out.Close(); err != nil {
		t.Error(err)
	}
}

// faulty is a proxy between clients or workers and the HTTP port. fault may answer a request
// instead of the port, and returns true if it did.
func faulty(t *testing.T, fault func(w http.ResponseWriter, r *http.Request, port http.Handler) bool) (url string, connect func(*blobServer)) {
	t.Helper()
	var port atomic.Pointer[httputil.ReverseProxy]
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !fault(w, r, port.Load()) {
			port.Load().ServeHTTP(w, r)
		}
	}))
	t.Cleanup(proxy.Close)
	return proxy.URL, func(b *blobServer) {
		port.Store(httputil.NewSingleHostReverseProxy(&url2.URL{Scheme: "http", Host: b.HTTPAddr().String()}))
	}
}

// cut ends an answer in the middle.
type cut struct {
	http.ResponseWriter
	left int
}

func (c *cut) Write(p []byte) (int, error) {
	if len(p) > c.left {
		_, _ = c.ResponseWriter.Write(p[:c.left])
		panic(http.ErrAbortHandler)
	}
	c.left -= len(p)
	return c.ResponseWriter.Write(p)
}

func TestBlobs_BrokenTransfers_Continue(t *testing.T) {
	t.Parallel()
	var puts, gets atomic.Int32
	url, connect := faulty(t, func(w http.ResponseWriter, r *http.Request, port http.Handler) bool {
		switch {
		case r.Method == http.MethodPut && puts.Add(1)%2 == 1:
			w.WriteHeader(http.StatusServiceUnavailable)
			return true
		case r.Method == http.MethodGet && gets.Add(1)%3 != 0:
			port.ServeHTTP(&cut{w, 700_000}, r)
		}
		return false
	})
	b := startBlobs(t, Options{Blobs: Blobs{URL: url}})
	connect(b)
	b.work(t, nil, worker.Options{Streams: map[string]worker.StreamHandler{"upper": upper}})
	payload := strings.Repeat("reparto ", 250_000)
	out, err := b.client.SubmitLarge(t.Context(), client.Task{Function: "upper"}, strings.NewReader(payload))
	if err != nil {
		t.Fatal(err)
	}
	wantUpper(t, out, payload)
	if puts.Load() != 4 || gets.Load() < 6 {
		t.Errorf("%d uploads and %d downloads were tried", puts.Load(), gets.Load())
	}
}

// While the store refuses downloads, the task waits and its worker goes on with others.
func TestBlobs_StoreRefuses_TaskWaitsAndWorkerStays(t *testing.T) {
	t.Parallel()
	var refuses atomic.Bool
	refuses.Store(true)
	url, connect := faulty(t, func(w http.ResponseWriter, r *http.Request, _ http.Handler) bool {
		if r.Method == http.MethodGet && refuses.Load() {
			w.WriteHeader(http.StatusForbidden)
			return true
		}
		return false
	})
	b := startBlobs(t, Options{Blobs: Blobs{URL: url}})
	connect(b)
	b.work(t, nil, worker.Options{Streams: map[string]worker.StreamHandler{"upper": upper}})
	payload := strings.Repeat("reparto ", 50_000)
	task, err := b.client.EnqueueLarge(t.Context(), client.DurableTask{Function: "upper"}, strings.NewReader(payload))
	if err != nil {
		t.Fatal(err)
	}
	testkit.Eventually(t, "an attempt has failed", func() bool {
		info, err := b.client.Get(t.Context(), task.ID)
		return err == nil && len(info.Attempts) > 0 && info.Attempts[0].Err != nil && strings.Contains(info.Attempts[0].Err.Error(), "403 Forbidden")
	})
	if out, err := b.client.Submit(t.Context(), client.Task{Function: "upper", Payload: []byte("small")}); err != nil || string(out.Result) != "SMALL" {
		t.Errorf("a small task beside it: %q, %v", out.Result, err)
	}
	refuses.Store(false)
	out, err := b.client.WaitLarge(t.Context(), task.ID)
	if err != nil {
		t.Fatal(err)
	}
	wantUpper(t, out, payload)
}

func TestBlobs_ObjectDeletedUnderTheTask_FailsAfterItsAttempts(t *testing.T) {
	t.Parallel()
	b := startBlobs(t, Options{})
	task, err := b.client.EnqueueLarge(t.Context(), client.DurableTask{Function: "upper"}, strings.NewReader(strings.Repeat("x", 1<<20)))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(filepath.Join(b.dir, "objects")); err != nil {
		t.Fatal(err)
	}
	b.work(t, nil, worker.Options{Streams: map[string]worker.StreamHandler{"upper": upper}})
	_, err = b.client.WaitLarge(t.Context(), task.ID)
	if failed, ok := errors.AsType[*client.TaskError](err); !ok || failed.Reason != "BLOB_MISSING" || failed.Attempt != 3 {
		t.Errorf("%v", err)
	}
}

// Programs that know no uploads and downloads get payloads and results as bytes, up to the
// limit. A larger payload waits for a worker that can download it, and explain says so.
func TestBlobs_OlderPrograms_GetBytesUpToTheLimit(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	b := startBlobs(t, Options{})
	old, _ := testkit.Register(t.Context(), t, b.conn, &pb.Register{WorkerId: "old", Functions: []string{"upper"}, Slots: 2})
	payload := strings.Repeat("reparto ", 50_000)
	small, err := b.client.EnqueueLarge(t.Context(), client.DurableTask{Function: "upper"}, strings.NewReader(payload))
	if err != nil {
		t.Fatal(err)
	}
	frame, err := old.Recv()
	for err == nil && len(frame.AssignTasks) == 0 {
		frame, err = old.Recv()
	}
	if err != nil || string(frame.AssignTasks[0].Payload) != payload || frame.AssignTasks[0].PayloadDownload != nil || frame.AssignTasks[0].UploadResult {
		t.Fatalf("the old worker got %.300v, %v", frame, err)
	}
	large, err := b.client.EnqueueLarge(t.Context(), client.DurableTask{Function: "upper"}, strings.NewReader(strings.Repeat("y", 4<<20)))
	if err != nil {
		t.Fatal(err)
	}
	if why, err := b.client.Explain(t.Context(), large.ID); err != nil || !strings.Contains(why.Text, "accept less than its 4194304 bytes: 1") {
		t.Errorf("explain: %q, %v", why.Text, err)
	}
	if err := old.CloseSend(); err != nil {
		t.Fatal(err)
	}
	b.work(t, nil, worker.Options{ID: "new", Streams: map[string]worker.StreamHandler{"upper": upper}})
	for _, id := range []string{small.ID, large.ID} {
		out, err := b.client.WaitLarge(t.Context(), id)
		if err != nil || out.WorkerID != "new" {
			t.Fatalf("%v, %v", out, err)
		}
		_ = out.Close()
	}
	tasks := pb.NewTaskServiceClient(b.conn)
	got, err := tasks.GetTask(t.Context(), &pb.GetTaskRequest{TaskId: small.ID})
	if err != nil || string(got.GetTask().GetResult()) != strings.ToUpper(payload) {
		t.Errorf("an old client gets %d bytes, %v", len(got.GetTask().GetResult()), err)
	}
	if _, err = tasks.GetTask(t.Context(), &pb.GetTaskRequest{TaskId: large.ID}); status.Code(err) != codes.FailedPrecondition {
		t.Errorf("an old client that asks for 4 MiB: %v", err)
	}
}

// A balancer that is started without the blob store keeps the tasks that need it.
func TestBlobs_FlagRemoved_TaskWaits(t *testing.T) {
	testkit.Long(t) // the balancer tries such a task again after 10 s
	t.Parallel()
	store, blobs := "file:"+t.TempDir(), "file:"+t.TempDir()
	var id string
	t.Run("with", func(t *testing.T) {
		b := startBlobs(t, Options{Store: store, Blobs: Blobs{Location: blobs}})
		task, err := b.client.EnqueueLarge(t.Context(), client.DurableTask{Function: "upper"}, strings.NewReader(strings.Repeat("x", 1<<20)))
		if err != nil {
			t.Fatal(err)
		}
		id = task.ID
	})
	handlers := worker.Options{Streams: map[string]worker.StreamHandler{"upper": upper}}
	t.Run("without", func(t *testing.T) {
		b := startBlobs(t, Options{Store: store, Blobs: Blobs{Location: "none"}})
		b.work(t, nil, handlers)
		testkit.Eventually(t, "explain says why", func() bool {
			why, err := b.client.Explain(t.Context(), id)
			return err == nil && strings.Contains(why.Text, "start it with --blobs")
		})
		if out, err := b.client.Submit(t.Context(), client.Task{Function: "upper", Payload: []byte("small")}); err != nil || string(out.Result) != "SMALL" {
			t.Errorf("another task: %q, %v", out.Result, err)
		}
	})
	t.Run("with again", func(t *testing.T) {
		b := startBlobs(t, Options{Store: store, Blobs: Blobs{Location: blobs}})
		b.work(t, nil, handlers)
		out, err := b.client.WaitLarge(t.Context(), id)
		if err != nil || out.Size != 1<<20 {
			t.Errorf("%v, %v", out, err)
		}
	})
}

// A reference works for the principal that prepared the upload, and for its task.
func TestBlobs_ReferenceOfAnother_IsRefused(t *testing.T) {
	t.Parallel()
	b := startBlobs(t, Options{Auth: authFile(t)})
	content := []byte("the payload of alice")
	alice, bob := b.as(t, "alice"), b.as(t, "bob")
	up, err := transfer.New(alice, transfer.Options{}).Upload(t.Context(), transfer.Task{Function: "upper", ID: "t1"}, io.NewSectionReader(bytes.NewReader(content), 0, int64(len(content))))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		who    *grpc.ClientConn
		id     string
		reason codes.Code
	}{{bob, "t1", codes.NotFound}, {alice, "t2", codes.NotFound}, {alice, "t1", codes.OK}} {
		resp, err := pb.NewTaskServiceClient(c.who).Enqueue(t.Context(), &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{{Function: "upper", TaskId: c.id, PayloadRef: up.Ref}}})
		if err != nil || codes.Code(resp.Results[0].GetError().GetCode()) != c.reason {
			t.Errorf("%s: %v, %v; want %v", c.id, resp, err, c.reason)
		}
	}
	_, err = transfer.New(bob, transfer.Options{}).Upload(t.Context(), transfer.Task{Function: "upper"}, io.NewSectionReader(zeros{}, 0, 2<<20))
	if status.Code(err) != codes.ResourceExhausted {
		t.Errorf("bob uploads more than blob_bytes: %v", err)
	}
}

type zeros struct{}

func (zeros) ReadAt(p []byte, _ int64) (int, error) { clear(p); return len(p), nil }

// as returns a connection with the token of a principal.
func (b *blobServer) as(t *testing.T, name string) *grpc.ClientConn {
	t.Helper()
	token, err := dial.Token("secret-of-"+name, b.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	conn, err := grpc.NewClient(b.Addr().String(), append(worker.DialOptions(insecure.NewCredentials()), token)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// authFile returns a file with the principals alice and bob.
func authFile(t *testing.T) string {
	t.Helper()
	text := "principals:\n"
	for _, name := range []string{"alice", "bob"} {
		text += fmt.Sprintf("- name: %s\n  tokens: [sha256:%x]\n  submit: ['*']\n  limits: {blob_bytes: 1048576}\n", name, sha256.Sum256([]byte("secret-of-"+name)))
	}
	file := filepath.Join(t.TempDir(), "auth.yaml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}
