package proxies

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"reparto/internal/test/testkit"
	"reparto/worker"
)

// fleet is two balancer processes with a worker and an HTTP server each. It records the starts of each request.
type fleet struct {
	t         *testing.T
	grpc, web [2]string
	stores    [2]string
	balancers [2]*testkit.Process

	mu       sync.Mutex
	requests map[string]*request
}

// request is one request, from its client to its handler.
type request struct {
	id   string
	kind requestKind
	// release is closed when the handler may finish.
	release <-chan struct{}

	starts atomic.Int32
	// started is closed when the first handler has set balancer, and handled when it has returned.
	started, handled chan struct{}
	balancer         int

	// ended is closed when the client has set answer and err.
	ended  chan struct{}
	answer []byte
	err    error
}

// want returns the whole answer. It differs for each request, and exceeds a buffer of HAProxy.
func (r *request) want() []byte {
	line := []byte(r.id + "\n")
	return bytes.Repeat(line, 60_000/len(line))
}

func startFleet(t *testing.T) *fleet {
	f := &fleet{t: t, requests: map[string]*request{}}
	for i := range f.balancers {
		f.grpc[i], f.web[i], f.stores[i] = testkit.FreePort(t), testkit.FreePort(t), t.TempDir()
		webs.Store(f.grpc[i], f.web[i])
		f.startBalancer(i)
		f.startWorker(i)
		f.startServer(i)
	}
	return f
}

// startBalancer starts a balancer, also again. Its store shows it that this is a restart, so it waits for its workers.
func (f *fleet) startBalancer(i int) {
	f.balancers[i], _ = testkit.StartBalancer(f.t, binaries.Path(f.t, "balancer"), "--grpc", f.grpc[i], "--http", f.web[i],
		"--store", "file:"+f.stores[i], "--worker-wait", "1m", "--shutdown-delay", "1s")
}

func (f *fleet) startWorker(i int) {
	conn, err := grpc.NewClient(f.grpc[i], worker.DialOptions(nil)...)
	if err != nil {
		f.t.Fatal(err)
	}
	collect := func(ctx context.Context, id string) (answer []byte, _ error) {
		err := f.handle(ctx, i, id, func(part []byte) error {
			answer = append(answer, part...)
			return nil
		})
		return answer, err
	}
	handlers := worker.Handlers{
		"answer": func(ctx context.Context, task worker.Task) ([]byte, error) { return collect(ctx, string(task.Payload)) },
		answerMethod: func(ctx context.Context, task worker.Task) ([]byte, error) {
			var id wrapperspb.StringValue
			_ = proto.Unmarshal(task.Payload, &id) // handle reports an ID that is unknown
			answer, err := collect(ctx, id.GetValue())
			if err != nil {
				return nil, err
			}
			return proto.Marshal(wrapperspb.Bytes(answer))
		},
		"emit": func(ctx context.Context, task worker.Task) ([]byte, error) {
			return nil, f.handle(ctx, i, string(task.Payload), func(part []byte) error { return worker.Emit(ctx, part) })
		},
	}
	var running sync.WaitGroup
	running.Go(func() { _ = worker.Run(f.t.Context(), conn, handlers, worker.Options{Slots: 500, DrainTimeout: 1}) })
	f.t.Cleanup(func() {
		running.Wait()
		_ = conn.Close()
	})
}

func (f *fleet) startServer(i int) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id, _ := io.ReadAll(r.Body)
		if r.Method != http.MethodPost {
			return
		}
		err := f.handle(r.Context(), i, string(id), func(part []byte) error {
			_, _ = w.Write(part) // Flush reports the error
			return http.NewResponseController(w).Flush()
		})
		if err != nil {
			panic(http.ErrAbortHandler)
		}
	}))
	f.t.Cleanup(server.Close)
	startBinary(f.t, "worker", "--balancer", f.grpc[i], "--slots", "500", "--forward", "llm="+server.URL).WaitLine("registered")
}

// handle runs a request that a balancer has assigned, and passes its answer to send in four parts.
func (f *fleet) handle(ctx context.Context, balancer int, id string, send func([]byte) error) error {
	f.mu.Lock()
	r := f.requests[id]
	f.mu.Unlock()
	if r == nil {
		f.t.Errorf("a handler has got the request %.40q, which no client has sent", id)
		return io.ErrUnexpectedEOF
	}
	parts := slices.Collect(slices.Chunk(r.want(), 15_000))
	if r.kind.inParts {
		_ = send(parts[0]) // after an error, the next part fails too
		parts = parts[1:]
	}
	if r.starts.Add(1) == 1 {
		r.balancer = balancer
		close(r.started)
		defer close(r.handled)
	}
	select {
	case <-r.release:
	case <-ctx.Done():
		return ctx.Err()
	}
	for _, part := range parts {
		if err := send(part); err != nil {
			return err
		}
	}
	return nil
}

// newRequest returns a request whose handler waits for release.
func (f *fleet) newRequest(kind requestKind, release <-chan struct{}) *request {
	f.mu.Lock()
	defer f.mu.Unlock()
	r := &request{
		id: fmt.Sprint(kind.name, " #", len(f.requests)), kind: kind, release: release,
		started: make(chan struct{}), handled: make(chan struct{}), ended: make(chan struct{}),
	}
	f.requests[r.id] = r
	return r
}

// sendFrom sends the request, and returns when it has ended.
func (r *request) sendFrom(ctx context.Context, c *caller) {
	defer close(r.ended)
	r.answer, r.err = r.kind.send(c, ctx, r.id)
}
