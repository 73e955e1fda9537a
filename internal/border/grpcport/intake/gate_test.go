package intake

import (
	"context"
	"math"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	window      = 64 << 10
	large       = 1 << 20
	limit       = 10 * large
	testTimeout = time.Minute
)

// house is a gRPC server behind a Gate, and a client.
type house struct {
	t    *testing.T
	gate *Gate
	heap atomic.Int64 // the heap size that the gate sees, in bytes
	most int          // the most bytes that the gate has admitted at a time; guarded by gate.mu
	conn *grpc.ClientConn
}

func newHouse(t *testing.T, withCredentials bool) *house {
	t.Helper()
	h := &house{t: t}
	h.gate = Open(Options{Limit: limit, Window: window, collect: func() {}, heap: func() int {
		h.most = max(h.most, h.gate.coming)
		return int(h.heap.Load())
	}})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	options := []grpc.ServerOption{grpc.StaticStreamWindowSize(window)}
	address := l.Addr().String()
	if withCredentials {
		options = append(options, grpc.Creds(h.gate.Credentials(insecure.NewCredentials())))
	} else {
		l = h.gate.Listener(l)
	}
	s := grpc.NewServer(options...)
	healthpb.RegisterHealthServer(s, health.NewServer())
	var serving sync.WaitGroup
	serving.Go(func() { _ = s.Serve(l) })
	if h.conn, err = grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials())); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		h.conn.Close()
		s.Stop()
		h.gate.Close()
		serving.Wait()
	})
	return h
}

// call sends a message of that many bytes and returns its status, which is NotFound once
// the server has read the message.
func (h *house) call(ctx context.Context, size int) codes.Code {
	_, err := healthpb.NewHealthClient(h.conn).Check(ctx, &healthpb.HealthCheckRequest{Service: strings.Repeat("x", size)})
	return status.Code(err)
}

// waits blocks until n messages wait.
func (h *house) waits(n int) {
	h.t.Helper()
	h.eventually(func() bool { return len(h.gate.waiting) == n })
}

// eventually blocks until a condition holds. The condition may read the gate's fields.
func (h *house) eventually(is func() bool) {
	h.t.Helper()
	for deadline := time.Now().Add(testTimeout); ; time.Sleep(time.Millisecond) {
		h.gate.mu.Lock()
		ok := is()
		waiting, coming := len(h.gate.waiting), h.gate.coming
		h.gate.mu.Unlock()
		if ok {
			return
		}
		if time.Now().After(deadline) {
			h.t.Fatalf("%d messages wait, %d bytes are coming", waiting, coming)
		}
	}
}

func TestGate_FullHeap_LargeMessageWaits(t *testing.T) {
	for name, withCredentials := range map[string]bool{"Listener": false, "Credentials": true} {
		t.Run(name, func(t *testing.T) {
			h := newHouse(t, withCredentials)
			h.heap.Store(limit)
			done := make(chan codes.Code, 1)
			go func() { done <- h.call(t.Context(), large) }()
			h.waits(1)
			if got := h.call(t.Context(), 100); got != codes.NotFound {
				t.Errorf("a small message meanwhile: %v", got)
			}
			if len(done) > 0 {
				t.Fatalf("the large one did not wait: %v", <-done)
			}
			h.heap.Store(0)
			if got := <-done; got != codes.NotFound {
				t.Errorf("the large message: %v", got)
			}
			h.eventually(func() bool { return len(h.gate.known) == 0 && h.gate.coming == 0 })
		})
	}
}

func TestGate_CallEndsWhileItWaits_IsForgotten(t *testing.T) {
	h := newHouse(t, false)
	h.heap.Store(limit)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan codes.Code, 1)
	go func() { done <- h.call(ctx, large) }()
	h.waits(1)
	cancel()
	if got := <-done; got != codes.Canceled {
		t.Error(got)
	}
	h.eventually(func() bool { return len(h.gate.known) == 0 })
}

func TestGate_ConnectionEndsWhileItWaits_IsForgotten(t *testing.T) {
	h := newHouse(t, false)
	h.heap.Store(limit)
	done := make(chan codes.Code, 1)
	go func() { done <- h.call(t.Context(), large) }()
	h.waits(1)
	h.conn.Close()
	<-done
	h.eventually(func() bool { return len(h.gate.known) == 0 })
}

func TestGate_ManyLargeMessages_ComeWithinLimit(t *testing.T) {
	h := newHouse(t, false)
	var calls sync.WaitGroup
	for range 40 {
		calls.Go(func() {
			if got := h.call(t.Context(), large); got != codes.NotFound {
				t.Error(got)
			}
		})
	}
	calls.Wait()
	h.eventually(func() bool { return len(h.gate.known) == 0 && h.gate.coming == 0 })
	h.gate.mu.Lock()
	defer h.gate.mu.Unlock()
	if h.most == 0 || h.most > limit {
		t.Errorf("up to %d bytes were let in at a time; the limit is %d", h.most, limit)
	}
}

// TestGate_MessageAboveLimit_ComesAlone: a message above the limit is admitted when half
// of the limit is free.
func TestGate_MessageAboveLimit_ComesAlone(t *testing.T) {
	g := &Gate{o: Options{Limit: limit, heap: func() int { return limit / 2 }}}
	m := &message{size: math.MaxInt32}
	if !g.fits(m) {
		t.Error("it would wait for ever")
	}
	g.coming = 1
	if g.fits(m) {
		t.Error("it does not wait for others")
	}
}

func TestGate_AnnouncedAndNotSent_CountsNoLongerAfterAWhile(t *testing.T) {
	g := &Gate{o: Options{Limit: limit, Window: window, heap: func() int { return 0 }}, wake: make(chan struct{}, 1), known: map[place]*message{}}
	c := &conn{gate: g}
	for stream := uint32(1); g.admit(c, stream, large); stream += 2 {
		if g.coming > limit {
			t.Fatal("all are let in")
		}
	}
	if g.letInWaiting() {
		t.Fatal("there is room")
	}
	for _, m := range g.known {
		m.since = m.since.Add(-stalled)
	}
	g.giveUpStalled()
	if g.coming != 0 || len(g.known) != 1 {
		t.Errorf("%d bytes are coming, %d messages known; want 0, and the one that waits", g.coming, len(g.known))
	}
}

func TestGate_HeapStaysFull_NoMessageWaitsForever(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		held := 10 * limit
		g := &Gate{o: Options{Limit: limit, Held: func() int { return held }, heap: func() int { return 10 * limit }}}
		m := &message{size: large, since: time.Now()}
		if !g.fits(m) {
			t.Error("a message waits for memory that tasks hold")
		}
		if held = 0; g.fits(m) {
			t.Error("a message does not wait for memory that may become free")
		}
		if time.Sleep(stalled); !g.fits(m) {
			t.Error("an overdue message still waits")
		}
		if g.letIn(&message{size: large}); g.fits(m) {
			t.Error("two messages are admitted beyond the limit")
		}
	})
}
