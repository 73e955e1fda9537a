package server

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"google.golang.org/grpc/metadata"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
	"reparto/worker"
)

// Results above inlineResult fit into no message, and workers upload those of jobs from a tenth of it.
const inlineResult = 100_000

var (
	largeText   = strings.Repeat("añ€", inlineResult)
	largeBinary = "\xff" + largeText
)

// resultDoor is the HTTP port of a balancer.
type resultDoor struct {
	*linked
	t *testing.T
}

func openResultDoor(t *testing.T, o Options) resultDoor {
	t.Helper()
	o.HTTP.Address, o.Dispatch.MaxPayload, o.Blobs.Min = "127.0.0.1:0", inlineResult, inlineResult/10
	return resultDoor{serve(t, o), t}
}

// copies runs a worker whose function "sum" returns its payload. token may be empty. The result counts the attempts.
func (d resultDoor) copies(token string) *atomic.Int32 {
	ready, attempts := make(chan struct{}, 1), new(atomic.Int32)
	copyPayload := func(_ context.Context, _ worker.Task, in io.Reader, out io.Writer) error {
		attempts.Add(1)
		_, err := io.Copy(out, in)
		return err
	}
	testkit.Background(d.t, func(ctx context.Context) error {
		if token != "" {
			ctx = metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+token)
		}
		return worker.Run(ctx, d.conn, nil, worker.Options{
			Streams:      map[string]worker.StreamHandler{"sum": copyPayload},
			OnRegistered: func(worker.Registration) { ready <- struct{}{} },
		})
	})
	testkit.Receive(d.t, "the worker is registered", ready)
	return attempts
}

// wholeAnswer is a response that has been read to its end.
type wholeAnswer struct {
	t      *testing.T
	status int
	header http.Header
	body   string
}

// do sends a request to a path or a URL, and follows no redirect. Each header is "Name: value".
func (d resultDoor) do(method, url, body string, headers ...string) wholeAnswer {
	d.t.Helper()
	if strings.HasPrefix(url, "/") {
		url = "http://" + d.s.HTTPAddr().String() + url
	}
	req, err := http.NewRequestWithContext(d.t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		d.t.Fatal(err)
	}
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		req.Header.Set(name, value)
	}
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		d.t.Fatal(err)
	}
	defer resp.Body.Close()
	got, err := io.ReadAll(resp.Body)
	if err != nil {
		d.t.Fatal(err)
	}
	return wholeAnswer{d.t, resp.StatusCode, resp.Header, string(got)}
}

func (a wholeAnswer) want(status int, part string) {
	a.t.Helper()
	if a.status != status || !strings.Contains(a.body, part) {
		a.t.Errorf("got %d %.400q; want %d with %.60q", a.status, a.body, status, part)
	}
}

func (a wholeAnswer) wantResult(result, contentType string) {
	a.t.Helper()
	a.want(http.StatusOK, result)
	for name, value := range map[string]string{
		"Content-Length": fmt.Sprint(len(result)), "Content-Type": contentType, "X-Content-Type-Options": "nosniff",
	} {
		if a.header.Get(name) != value {
			a.t.Errorf("%s is %q, want %q", name, a.header.Get(name), value)
		}
	}
	if a.header.Get("Reparto-Task-Id") == "" {
		a.t.Error("the answer names no task")
	}
}

func (d resultDoor) awaitNoObjects() {
	d.t.Helper()
	testkit.Eventually(d.t, "the blob store is empty", func() bool {
		page, err := pb.NewPayloadServiceClient(d.conn).ListBlobs(d.t.Context(), &pb.ListBlobsRequest{})
		return err == nil && len(page.GetBlobs()) == 0
	})
}

func eachBlobStore(t *testing.T, test func(*testing.T, Blobs)) {
	t.Helper()
	t.Run("directory", func(t *testing.T) { test(t, Blobs{Location: "file:" + t.TempDir()}) })
	t.Run("S3", func(t *testing.T) {
		t.Setenv("AWS_ACCESS_KEY_ID", servers.S3AccessKey)
		t.Setenv("AWS_SECRET_ACCESS_KEY", servers.S3Secret)
		test(t, Blobs{Location: servers.SharedS3(t).Bucket(t)})
	})
}

func TestHTTPResult_InTheBlobStore_EachRouteReturnsIt(t *testing.T) {
	const text, binary = "text/plain; charset=utf-8", "application/octet-stream"
	eachBlobStore(t, func(t *testing.T, blobs Blobs) {
		d := openResultDoor(t, Options{Store: "memory:", Blobs: blobs})
		attempts := d.copies("")
		results := []struct{ content, kind string }{
			{largeText, text}, {largeBinary, binary}, {largeText + "\xff", binary}, {largeText + "\xe2\x82", binary},
			{largeText[:inlineResult/2/6*6], text},
		}
		for _, r := range results {
			d.do("POST", "/v1/functions/sum", r.content).wantResult(r.content, r.kind)
			d.awaitNoObjects()
		}
		for i, r := range results {
			call, job := fmt.Sprint("call-", i), fmt.Sprint("job-", i)
			for range 2 {
				d.do("POST", "/v1/functions/sum", r.content, "Idempotency-Key: "+call).wantResult(r.content, r.kind)
				d.do("POST", "/v1/functions/sum", r.content, "Idempotency-Key: "+job, "Prefer: wait=30").
					wantResult(r.content, r.kind)
			}
			d.do("GET", "/v1/tasks/"+job+"/result", "").wantResult(r.content, r.kind)
			d.do("GET", "/v1/tasks/"+job+"/result?wait=1s", "").wantResult(r.content, r.kind)
		}
		if got, want := int(attempts.Load()), 3*len(results); got != want {
			t.Errorf("the handler has run %d times, want %d", got, want)
		}
		for _, path := range []string{"job-0", "job-0?wait=1s", "job-0/events", "job-0/output", "job-4/events"} {
			d.do("GET", "/v1/tasks/"+path, "").want(http.StatusOK, `"/v1/tasks/`+path[:5]+`/result"`)
		}
		d.do("GET", "/v1/tasks/job-4", "").want(http.StatusOK, results[4].content)
	})
}

func TestHTTPResult_OfACall_IsUploadedOnlyAboveTheLimit(t *testing.T) {
	o := Options{Blobs: Blobs{Location: "file:" + t.TempDir()}}
	o.HTTP.Address = "127.0.0.1:0"
	d := resultDoor{serve(t, o), t}
	d.copies("")
	repeat := func(_ context.Context, t worker.Task) ([]byte, error) {
		size, err := strconv.Atoi(string(t.Payload))
		return bytes.Repeat([]byte("x"), size), err
	}
	d.work(worker.Handlers{"repeat": repeat}, 1)

	// With Idempotency-Key, an object would outlast its call.
	const text, waits = "text/plain; charset=utf-8", "Reparto-Timeout: 1m"
	fits, exceeds := strings.Repeat("x", 1_000_000), strings.Repeat("x", 5_000_000)
	d.do("POST", "/v1/functions/repeat", "1000000", waits, "Idempotency-Key: handler").wantResult(fits, text)
	d.do("POST", "/v1/functions/sum", fits, "Idempotency-Key: stream-handler").wantResult(fits, text)
	d.awaitNoObjects() // the balancer's check of the store has an object for a moment

	d.do("POST", "/v1/functions/repeat", "5000000").wantResult(exceeds, text)
	d.do("POST", "/v1/functions/sum", exceeds).wantResult(exceeds, text)
}

func TestHTTPResult_OfAStream_IsInItsEventOrAtAURL(t *testing.T) {
	eachBlobStore(t, func(t *testing.T, blobs Blobs) {
		d := openResultDoor(t, Options{Store: "memory:", Blobs: blobs})
		d.copies("")
		fits := strings.Repeat("x", inlineResult)
		d.do("POST", "/v1/streams/sum", fits).want(http.StatusOK, `"text":"`+fits+`"`)
		d.awaitNoObjects()

		var event struct {
			URL    string `json:"result_url"`
			Size   int    `json:"size_bytes"`
			SHA256 string `json:"sha256"`
		}
		_, data, _ := strings.Cut(d.do("POST", "/v1/streams/sum", largeBinary).body, "event: result\ndata: ")
		if err := json.Unmarshal([]byte(data), &event); err != nil {
			t.Fatal(err)
		}
		if event.Size != len(largeBinary) || event.SHA256 != fmt.Sprintf("%x", sha256.Sum256([]byte(largeBinary))) {
			t.Errorf("the event is %s", data)
		}
		d.do("GET", event.URL, "").want(http.StatusOK, largeBinary)
	})
}

func TestHTTPResult_AtAnotherBalancer_IsReturnedWithoutAnotherAttempt(t *testing.T) {
	store, blobs := memory.New(), Blobs{Location: "file:" + t.TempDir()}
	start := func(name string, store *memory.Store) resultDoor {
		store.Rename(name)
		return openResultDoor(t, Options{Blobs: blobs, Cluster: Cluster{Store: sharedMemory{store}}})
	}
	a, b := start("a", store), start("b", store.Share())
	attempts := a.copies("")
	for _, d := range []resultDoor{a, b} {
		d.do("POST", "/v1/functions/sum", largeText, "Idempotency-Key: call", "Reparto-Timeout: 1m").want(200, largeText)
		d.do("POST", "/v1/functions/sum", largeText, "Idempotency-Key: job", "Prefer: wait=30").want(200, largeText)
		d.do("GET", "/v1/tasks/job/result", "").want(200, largeText)
	}
	if attempts.Load() != 2 {
		t.Errorf("the handler has run %d times, want 2", attempts.Load())
	}
}

// openGuardedDoor starts a balancer with the principals of a town and more, and the worker of copies.
func openGuardedDoor(t *testing.T, more string) (d resultDoor, _ *town) {
	t.Helper()
	w := foundTown(t, more, func(o Options) *linked {
		o.Store, o.Blobs.Location = "memory:", "file:"+t.TempDir()
		d = openResultDoor(t, o)
		return d.linked
	})
	d.copies(w.tokens["worker"])
	return d, w
}

func TestHTTPResult_WithAuth_ReachesOnlyThoseWhoMaySeeIt(t *testing.T) {
	d, w := openGuardedDoor(t, "")
	as := func(kind string) string { return "Authorization: Bearer " + w.tokens[kind] }
	d.do("POST", "/v1/functions/sum", largeText, as("client")).want(200, largeText)
	d.do("POST", "/v1/functions/sum", largeText, as("client"), "Idempotency-Key: call").want(200, largeText)
	d.do("POST", "/v1/functions/sum", largeText, as("client"), "Idempotency-Key: job", "Prefer: wait=30").
		want(200, largeText)
	d.do("POST", "/v1/functions/sum", largeText, as("planner"), "Idempotency-Key: call").want(409, "")
	d.do("POST", "/v1/functions/sum", largeText, as("planner"), "Idempotency-Key: job", "Prefer: wait=1").want(409, "")
	statuses := map[string]int{"client": 200, "auditor": 200, "observer": 403, "other": 404, "wrong": 401}
	for kind, status := range statuses {
		d.do("GET", "/v1/tasks/job/result", "", as(kind)).want(status, "")
		task := d.do("GET", "/v1/tasks/job", "", as(kind))
		if strings.Contains(task.body, "result_url") != (status == 200) {
			t.Errorf("%s gets %s", kind, task.body)
		}
	}
}

func TestHTTPResult_OfAnEndUser_ReachesNoOtherUser(t *testing.T) {
	public, private, _ := ed25519.GenerateKey(nil)
	keys, _ := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: public, KeyID: "k", Algorithm: "EdDSA"}}})
	keysFile := filepath.Join(t.TempDir(), "keys.json")
	if err := os.WriteFile(keysFile, keys, 0o600); err != nil {
		t.Fatal(err)
	}
	key := jose.SigningKey{Algorithm: jose.EdDSA, Key: jose.JSONWebKey{Key: private, KeyID: "k"}}
	signer, err := jose.NewSigner(key, nil)
	if err != nil {
		t.Fatal(err)
	}
	as := func(user string) string {
		token, err := jwt.Signed(signer).Claims(jwt.Claims{
			Issuer: "https://id.test", Audience: jwt.Audience{"reparto"}, Subject: user,
			Expiry: jwt.NewNumericDate(time.Now().Add(time.Hour)),
		}).Serialize()
		if err != nil {
			t.Fatal(err)
		}
		return "Authorization: Bearer " + token
	}
	d, _ := openGuardedDoor(t, "  - {name: app, subjects: [{issuer: 'https://id.test', any: true}], submit: [sum]}\n"+
		"issuers: [{issuer: 'https://id.test', audience: reparto, jwks_file: '"+keysFile+"'}]\n")
	d.do("POST", "/v1/functions/sum", largeText, as("alice"), "Idempotency-Key: call").want(200, largeText)
	d.do("POST", "/v1/functions/sum", largeText, as("alice"), "Idempotency-Key: job", "Prefer: wait=30").
		want(200, largeText)
	d.do("GET", "/v1/tasks/job/result", "", as("alice")).want(200, largeText)
	d.do("GET", "/v1/tasks/job/result", "", as("bob")).want(404, "TASK_NOT_FOUND")
	d.do("POST", "/v1/functions/sum", largeText, as("bob"), "Idempotency-Key: call").want(409, "")
}

func TestHTTPResult_WithoutABlobStore_FailureNamesTheLimit(t *testing.T) {
	d := openResultDoor(t, Options{})
	large := func(context.Context, worker.Task) ([]byte, error) { return []byte(largeText), nil }
	d.work(worker.Handlers{"large": large}, 1)
	got := d.do("POST", "/v1/functions/large", "", "Reparto-Timeout: 1m")
	got.want(http.StatusUnprocessableEntity, "RESULT_TOO_LARGE")
	got.want(http.StatusUnprocessableEntity, "--max-payload")
}
