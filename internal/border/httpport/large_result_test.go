package httpport

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"reparto/internal/api"
	"reparto/internal/api/auth"
	"reparto/internal/blob"
	"reparto/internal/blob/file"
	"reparto/internal/engine/account"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/payloads"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/memnet"
)

// largeBytes exceeds the limit for payloads of a downloads, and the buffers of a connection.
var largeBytes = strings.Repeat("\xff0123456", 1<<18)

// faultyStore is a blob store whose reads a test can change.
type faultyStore struct {
	blob.Store
	// change gets each content before its check against the digest. Default: none.
	change func(io.Reader) (io.Reader, error)
}

func (s *faultyStore) Read(ctx context.Context, o blob.Object) (io.ReadCloser, error) {
	content, err := s.Store.Read(ctx, o)
	if err != nil || s.change == nil {
		return content, err
	}
	changed, err := s.change(content)
	if err != nil {
		return nil, errors.Join(err, content.Close())
	}
	return struct {
		io.Reader
		io.Closer
	}{blob.Verify(changed, o), content}, nil
}

// downloads is a balancer whose function "large" puts largeBytes into the blob store. All its objects count as objects
// of deleted tasks.
type downloads struct {
	*testing.T
	store    *faultyStore
	payloads *payloads.Payloads
	account  *account.Account
	client   *http.Client
	authFile string
	token    string
}

// eachDownloads runs a test in a bubble of synctest, with HTTP/1.1 and with HTTP/2.
func eachDownloads(t *testing.T, o Options, test func(*downloads)) {
	t.Helper()
	var http1, http2 http.Protocols
	http1.SetHTTP1(true)
	http2.SetUnencryptedHTTP2(true)
	for _, protocols := range []*http.Protocols{&http1, &http2} {
		t.Run(protocols.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(openDownloads(t, o, protocols)) })
		})
	}
}

func openDownloads(t *testing.T, o Options, protocols *http.Protocols) *downloads {
	t.Helper()
	directory, err := file.Open(t.TempDir(), "http://10.0.0.1/blobs")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = directory.Close() })
	d := &downloads{T: t, store: &faultyStore{Store: directory}, account: new(account.Account)}
	noTasks := func(context.Context, []string) (map[string]bool, error) { return map[string]bool{}, nil }
	d.payloads = payloads.New(d.store, payloads.Options{Keep: 2 * time.Hour, Known: noTasks})
	backend, err := dispatch.Open(dispatch.Options{
		Store: memory.New(), Blobs: d.payloads, MaxPayload: 1 << 20, Heartbeat: time.Hour,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(backend.Close)
	d.work(backend)
	services := api.New(backend, api.Options{Payloads: d.payloads, Account: d.account, Directory: d.openAuth()})
	testkit.Background(t, func(ctx context.Context) error { services.Run(ctx); return nil })

	host := memnet.New().Host()
	server := &http.Server{Handler: New(services, o), Protocols: protocols}
	listener := host.Listen("10.0.0.1:80")
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { _ = server.Close() })
	d.client = &http.Client{Transport: &http.Transport{
		Protocols: protocols, HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: 64 << 10},
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return host.Dial(ctx, address) },
	}}
	return d
}

func (d *downloads) openAuth() *auth.Directory {
	d.authFile = filepath.Join(d.TempDir(), "auth.yaml")
	d.token = d.replaceToken()
	directory, err := auth.Open(d.authFile, auth.Options{Interval: time.Minute})
	if err != nil {
		d.Fatal(err)
	}
	testkit.Background(d.T, func(ctx context.Context) error { _ = directory.Run(ctx); return nil })
	return directory
}

// replaceToken revokes the principal's token, and returns its new one.
func (d *downloads) replaceToken() string {
	token, hash := auth.NewToken()
	text := "principals: [{name: app, tokens: [" + hash + "], submit: [large]}]"
	if err := os.WriteFile(d.authFile, []byte(text), 0o600); err != nil {
		d.Fatal(err)
	}
	return token
}

func (d *downloads) work(backend *dispatch.Dispatcher) {
	session, err := backend.Attach(dispatch.Registration{WorkerID: "w", Slots: 1, Functions: []string{"large"}})
	if err != nil {
		d.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() {
		var frame dispatch.Frame
		for session.Next(&frame) == nil {
			for _, a := range frame.Assign {
				b, err := d.payloads.Put(d.Context(), payloads.Request{TaskID: a.TaskID}, strings.NewReader(largeBytes))
				if err != nil {
					d.Error(err)
				}
				session.Results([]dispatch.Result{{TaskID: a.TaskID, Attempt: a.Attempt, Token: a.Token, Blob: &b}})
			}
		}
	})
	d.Cleanup(func() { session.Detach(dispatch.ErrLeft); running.Wait() })
}

// open returns a response with its body unread. Each header is "Name: value".
func (d *downloads) open(method, path string, headers ...string) *http.Response {
	d.Helper()
	req, err := http.NewRequestWithContext(d.Context(), method, "http://10.0.0.1/v1/"+path, nil)
	if err != nil {
		d.Fatal(err)
	}
	for _, header := range append(headers, "Authorization: Bearer "+d.token) {
		name, value, _ := strings.Cut(header, ": ")
		req.Header.Set(name, value)
	}
	// The server must have finished the last request. Otherwise bufconn may apply a read deadline that the server has
	// withdrawn, which cancels each further request of that connection.
	synctest.Wait()
	resp, err := d.client.Do(req)
	if err != nil {
		d.Fatal(err)
	}
	d.Cleanup(func() { _ = resp.Body.Close() })
	synctest.Wait()
	return resp
}

func (d *downloads) call() *http.Response { return d.open("POST", "functions/large") }

func (d *downloads) job() *http.Response {
	return d.open("POST", "functions/large", "Idempotency-Key: job", "Prefer: wait=10")
}

// want reads the rest of a response, which must be whole, and contain all parts.
func (d *downloads) want(resp *http.Response, status int, parts ...string) {
	d.Helper()
	body, err := io.ReadAll(resp.Body)
	for _, part := range parts {
		if err != nil || resp.StatusCode != status || !strings.Contains(string(body), part) {
			d.Errorf("got %d %.300q, %v; want %d with %.40q", resp.StatusCode, body, err, status, part)
		}
	}
}

func (d *downloads) wantBroken(resp *http.Response) {
	d.Helper()
	n, err := io.Copy(io.Discard, resp.Body)
	if err == nil || n >= resp.ContentLength {
		d.Errorf("got %d with %d of %d bytes, %v; want a broken response", resp.StatusCode, n, resp.ContentLength, err)
	}
}

// wantObjects runs a collection, which must leave that many objects.
func (d *downloads) wantObjects(n int64) {
	d.Helper()
	synctest.Wait()
	found, err := d.payloads.Collect(d.Context(), payloads.CollectOptions{})
	if err != nil || found.Kept != n {
		d.Errorf("the blob store has %d objects, %v; want %d", found.Kept, err, n)
	}
}

func (d *downloads) wantCounted(isCounted bool) {
	d.Helper()
	synctest.Wait()
	if held := d.account.Usage()[account.Readers]; (held > 0) != isCounted {
		d.Errorf("the account counts %d bytes for readers", held)
	}
}

func TestLargeResult_ObjectFailsMidway_ResponseIsBroken(t *testing.T) {
	size := int64(len(largeBytes))
	for name, rest := range map[string]func() io.Reader{
		"its last byte is wrong": func() io.Reader { return strings.NewReader("x") },
		"it is shorter":          func() io.Reader { return strings.NewReader("") },
		"it is longer":           func() io.Reader { return strings.NewReader("67") },
		"the store fails":        func() io.Reader { return iotest.ErrReader(os.ErrDeadlineExceeded) },
	} {
		t.Run(name, func(t *testing.T) {
			eachDownloads(t, Options{}, func(d *downloads) {
				d.store.change = func(content io.Reader) (io.Reader, error) {
					return io.MultiReader(io.LimitReader(content, size-1), rest()), nil
				}
				d.wantBroken(d.call())
				d.wantBroken(d.job())
				d.wantCounted(false)
			})
		})
	}
}

func TestLargeResult_StoreIsDown_AnswerSaysWhereTheResultIs(t *testing.T) {
	eachDownloads(t, Options{}, func(d *downloads) {
		d.store.change = func(io.Reader) (io.Reader, error) { return nil, os.ErrDeadlineExceeded }
		d.want(d.call(), 502, "BLOBS_UNAVAILABLE", "has succeeded", `"result_url": "http://10.0.0.1/blobs/`)
		d.want(d.job(), 502, "BLOBS_UNAVAILABLE", `"result_url": "/v1/tasks/job/result"`)
		d.wantObjects(2)
		d.store.change = nil
		d.want(d.open("GET", "tasks/job/result"), 200, largeBytes)
	})
}

func TestLargeResult_ObjectIsMissing_AnswerSaysThatTheTaskHasRun(t *testing.T) {
	eachDownloads(t, Options{}, func(d *downloads) {
		d.store.change = func(io.Reader) (io.Reader, error) { return nil, blob.ErrNotFound }
		for _, resp := range []*http.Response{d.call(), d.job(), d.open("GET", "tasks/job/result")} {
			d.want(resp, 502, "BLOB_MISSING", "has succeeded", "task_id")
		}
	})
}

func TestLargeResult_CallerStopsReading_EndsAtTheWriteLimit(t *testing.T) {
	eachDownloads(t, Options{}, func(d *downloads) {
		resp := d.call()
		synctest.Sleep(59 * time.Second)
		d.wantCounted(true)
		d.wantObjects(1)
		synctest.Sleep(2 * time.Second)
		d.wantCounted(false)
		d.wantObjects(0)
		d.wantBroken(resp)
	})
}

func TestLargeResult_CallerReadsSlowly_GetsAllOfIt(t *testing.T) {
	eachDownloads(t, Options{}, func(d *downloads) {
		resp := d.call()
		for range len(largeBytes) / (2 * resultPiece) {
			synctest.Sleep(50 * time.Second)
			if _, err := io.CopyN(io.Discard, resp.Body, 2*resultPiece); err != nil {
				d.Fatal(err)
			}
		}
		d.wantObjects(0)
	})
}

func TestLargeResult_CollectionDuringTheDownload_SparesTheObject(t *testing.T) {
	eachDownloads(t, Options{WriteLimit: 4 * time.Hour}, func(d *downloads) {
		resp := d.job()
		synctest.Sleep(3 * time.Hour)
		d.wantObjects(1)
		d.want(resp, 200, largeBytes)
		d.wantObjects(0)
	})
}

func TestLargeResult_AccountIsFull_NoResultIsLost(t *testing.T) {
	eachDownloads(t, Options{}, func(d *downloads) {
		d.account.SetLimit(1 << 20)
		others := d.account.Open(account.Readers, "")
		others.Overdraw(8 << 20)
		d.want(d.call(), 200, largeBytes)
		d.want(d.job(), 202, `"done": true`, `"result_url": "/v1/tasks/job/result"`)
		d.want(d.open("GET", "tasks/job/result"), 429, "STREAM_LIMIT")
		others.Release()
		d.want(d.open("GET", "tasks/job/result"), 200, largeBytes)
	})
}

func TestLargeResult_TokenIsRevoked_DownloadEnds(t *testing.T) {
	eachDownloads(t, Options{WriteLimit: time.Hour}, func(d *downloads) {
		responses := []*http.Response{d.call(), d.job(), d.open("GET", "tasks/job/result")}
		d.replaceToken()
		synctest.Sleep(5 * time.Minute)
		for _, resp := range responses {
			d.wantBroken(resp)
		}
	})
}
