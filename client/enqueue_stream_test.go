package client

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/border/grpcport"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
)

// busy is a Client that has enqueued enough tasks at a real balancer to open its streams.
type busy struct {
	*Client
	server               *grpcport.Server
	backend              *dispatch.Dispatcher
	unary, opened, ended atomic.Int64 // calls; streams; streams that ended with OK
	// fault replaces each response on a stream, if it is set.
	fault atomic.Pointer[streamFault]
	// edit changes each response on a stream, if it is set.
	edit atomic.Pointer[func(*pb.EnqueueStreamResponse)]
}

type streamFault func(stream context.Context) error

func failsWith(code codes.Code) *streamFault {
	return new(streamFault(func(context.Context) error { return status.Error(code, "injected") }))
}

func staysSilent() *streamFault {
	return new(streamFault(func(ctx context.Context) error { <-ctx.Done(); return io.ErrClosedPipe }))
}

type faultyStream struct {
	grpc.ServerStream
	b *busy
}

func (s faultyStream) SendMsg(m any) error {
	if f := s.b.fault.Load(); f != nil {
		return (*f)(s.Context())
	}
	if edit := s.b.edit.Load(); edit != nil {
		(*edit)(m.(*pb.EnqueueStreamResponse))
	}
	return s.ServerStream.SendMsg(m)
}

// warmUp is how many tasks startBusy enqueues.
const warmUp = 2 * minRequests * busyRequests

// startBusy must run in a bubble. fault may be nil.
func startBusy(t *testing.T, fault *streamFault) *busy {
	d, err := dispatch.Open(dispatch.Options{Store: memory.New(), SendLimit: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	b, l := &busy{backend: d}, bufconn.Listen(1<<20)
	b.fault.Store(fault)
	b.server = grpcport.NewServer(api.New(d, api.Options{MaxMessage: 1 << 20}), grpcport.Options{
		Workers: 1,
		UnaryInterceptors: []grpc.UnaryServerInterceptor{func(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
			if info.FullMethod == pb.TaskService_Enqueue_FullMethodName {
				b.unary.Add(1)
			}
			return next(ctx, req)
		}},
		StreamInterceptors: []grpc.StreamServerInterceptor{func(service any, s grpc.ServerStream, _ *grpc.StreamServerInfo, next grpc.StreamHandler) error {
			b.opened.Add(1)
			err := next(service, faultyStream{s, b})
			if err == nil {
				b.ended.Add(1)
			}
			return err
		}},
	})
	var serving sync.WaitGroup
	serving.Go(func() { _ = b.server.Serve(l) })
	conn, err := grpc.NewClient("passthrough:///busy", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) }))
	if err != nil {
		t.Fatal(err)
	}
	b.Client = New(conn)
	t.Cleanup(func() { b.Close(); conn.Close(); b.server.Close(); d.Close(); serving.Wait() })
	b.enqueueSeries(t, warmUp)
	return b
}

func (b *busy) enqueueSeries(t *testing.T, n int) {
	t.Helper()
	for range n {
		if _, err := b.Enqueue(t.Context(), DurableTask{Function: "f"}); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
	}
}

func TestEnqueue_BusyClient_UsesStreamsForAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBusy(t, nil)
		for round := int64(1); round <= 2; round++ {
			b.enqueueSeries(t, 100)
			time.Sleep(streamLife + time.Second)
			if n, want := b.unary.Load(), round*minRequests*busyRequests; n != want {
				t.Errorf("%d unary calls, want %d", n, want)
			}
			if want := round * minRequests; b.opened.Load() != want || b.ended.Load() != want {
				t.Errorf("%d streams were opened and %d ended with OK, want %d", b.opened.Load(), b.ended.Load(), want)
			}
		}
	})
}

func TestEnqueue_StreamsDoNotOpen_MakesUnaryCallsWithoutDelay(t *testing.T) {
	for name, fault := range map[string]*streamFault{"older balancer": failsWith(codes.Unimplemented), "buffering proxy": staysSilent()} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			b := startBusy(t, fault)
			if took := time.Since(began); took > 0 || b.unary.Load() != warmUp || b.opened.Load() != minRequests {
				t.Errorf("%s: %d unary calls and %d streams in %v", name, b.unary.Load(), b.opened.Load(), took)
			}
		})
	}
}

func TestEnqueue_StreamLosesTheAnswer_StoresTheTaskOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBusy(t, nil)
		b.fault.Store(failsWith(codes.Unavailable))
		r := b.EnqueueAll(t.Context(), []DurableTask{{Function: "f", Payload: make([]byte, 1024)}})[0]
		if n := b.backend.Info().Queued; r.Err != nil || !r.Existed || n != warmUp+1 {
			t.Errorf("got %+v and %d tasks, want that the repeated request finds the task", r, n)
		}
	})
}

func TestEnqueue_StreamRefusesATaskWhileDraining_RepeatsOnlyThatOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBusy(t, nil)
		b.edit.Store(new(func(resp *pb.EnqueueStreamResponse) {
			resp.Results[1].Error = &pb.Error{Code: int32(codes.Unavailable), Reason: "DRAINING"}
		}))
		// The balancer has stored all three, so Existed shows which were sent again.
		for i, r := range b.EnqueueAll(t.Context(), []DurableTask{{Function: "f"}, {Function: "f"}, {Function: "f"}}) {
			if r.Err != nil || r.Existed != (i == 1) {
				t.Errorf("task %d: %+v", i, r)
			}
		}
	})
}

func TestEnqueue_StreamStaysSilent_ContinuesWithAUnaryCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBusy(t, nil)
		b.fault.Store(staysSilent())
		began := time.Now()
		_, err := b.Enqueue(t.Context(), DurableTask{Function: "f"})
		if took := time.Since(began).Round(time.Second); err != nil || took != 3*time.Second {
			t.Errorf("got %v after %v", err, took)
		}
	})
}

func TestEnqueue_StreamFails_ReportsWhetherTheFateIsKnown(t *testing.T) {
	for name, c := range map[string]struct {
		before  func(*busy)
		payload int
		reason  string
		unknown bool
	}{
		"balancer has ended before": {func(b *busy) { b.server.Close() }, 0, "NO_CONNECTION", false},
		"message is too large":      {func(*busy) {}, 2 << 20, "PAYLOAD_TOO_LARGE", false},
		"client is closed meanwhile": {func(b *busy) {
			b.fault.Store(staysSilent())
			time.AfterFunc(time.Second, func() { b.Close() })
		}, 0, "CLIENT_CLOSED", true},
		"balancer ends meanwhile": {func(b *busy) {
			b.fault.Store(staysSilent())
			time.AfterFunc(time.Second, b.server.Close)
		}, 0, "NO_CONNECTION", true},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := startBusy(t, nil)
			c.before(b)
			synctest.Wait()
			_, err := b.Enqueue(t.Context(), DurableTask{Function: "f", Payload: make([]byte, c.payload)})
			if e, ok := errors.AsType[*Error](err); !ok || e.Reason != c.reason || errors.Is(err, ErrFateUnknown) != c.unknown {
				t.Errorf("%s: got %#v, want %s and an unknown fate: %v", name, err, c.reason, c.unknown)
			}
		})
	}
}
