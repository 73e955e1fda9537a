//go:build unix

package memory

import (
	"context"
	"log/slog"
	"runtime"
	"testing"
	"time"

	"google.golang.org/grpc"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/relaytest"
	"reparto/worker"
)

func TestRelay_AHundredStalledStreams_StayWithinTheMemoryAndStopNoOther(t *testing.T) {
	testkit.Long(t)
	const limit = 192 * mib
	for name, c := range map[string]struct {
		method        string
		size, healthy int // of the messages
	}{
		"callers with small messages": {relaytest.Flood, 16_000, 4*mib - 5},
		"callers with large messages": {relaytest.Flood, 2 * mib, 10_000},
		"handlers":                    {relaytest.Own, 256_000, 4*mib - 5},
	} {
		t.Run(name, func(t *testing.T) {
			b := startWith(t, limit)
			defer b.end()
			b.serveRelay()
			conn := testkit.Dial(t, b.address, grpc.WithStaticStreamWindowSize(64<<10))
			account, most := b.sum("/metrics", `\nreparto_memory_limit_bytes (\S+)`), 0
			for i := range 100 {
				b.stallRelayed(conn, c.method, make([]byte, c.size))
				if i%10 < 9 {
					continue
				}
				b.echo(conn, relaytest.Echo, c.healthy)
				b.echo(conn, relaytest.Unary, 10_000)
				most = max(most, b.counted("pieces"))
			}
			live := b.live()
			t.Logf("%d MiB are live; messages took at most %d MiB, of an account of %d MiB", live/mib, most/mib, account/mib)
			if most < account/8 || most > account/2 || live > account+caches {
				t.Error("the messages are not counted")
			}
			if runtime.GOOS == "linux" {
				peak := b.peakBytes(b.process)
				if t.Logf("the process took at most %d MiB", peak/mib); peak > limit {
					t.Error("that is above --memory")
				}
			}
			b.end()
			testkit.Eventually(t, "no message is counted", func() bool { return b.counted("(?:pieces|readers)") == 0 })
		})
	}
}

func TestRelay_IdleStreams_CountWhatTheyTake(t *testing.T) {
	testkit.Long(t)
	const streams = 1000
	b := startWith(t, 512*mib)
	defer b.end()
	b.serveRelay()
	b.echo(b.conn, relaytest.Echo, 1)
	live, counted := b.live(), b.counted(`(?:tasks|calls|readers|pieces)`)
	for range streams {
		call, err := relaytest.Begin(b.ctx, b.conn, relaytest.Echo)
		b.must(err)
		_, err = call.Exchange(make([]byte, 1000))
		b.must(err)
	}
	live, counted = b.live()-live, b.counted(`(?:tasks|calls|readers|pieces)`)-counted
	if t.Logf("each stream takes %d bytes, and counts %d", live/streams, counted/streams); live > counted {
		t.Error("the streams are not counted")
	}
}

func TestRelay_WaitingCallsWithRequests_CountWhatTheyTake(t *testing.T) {
	testkit.Long(t)
	b := startWith(t, 512*mib)
	defer b.end()
	b.serveRelay()
	_, err := pb.NewAdminServiceClient(b.conn).PauseFunction(b.ctx, &pb.PauseFunctionRequest{Function: relaytest.Route})
	b.must(err)
	request := make([]byte, 120_000) // it fits into the window, so Send does not wait for the balancer
	for range 1500 {
		call, err := relaytest.Begin(b.ctx, b.conn, relaytest.Echo)
		b.must(err)
		_ = call.Send(request) // the balancer may have refused the call
	}
	b.echo(b.conn, relaytest.Unary, 10_000)
	testkit.Eventually(t, "the requests are counted, or their calls refused", func() bool {
		live, counted := b.live(), b.counted(`(?:tasks|calls|readers)`)
		t.Logf("%d MiB are live, and %d MiB are counted", live/mib, counted/mib)
		return live < counted+caches
	})
	b.end()
	testkit.Eventually(t, "no request is counted", func() bool { return b.counted("(?:calls|readers)") == 0 })
}

// serveRelay starts a worker with the service of relaytest, whose method Own sends its headers and never reads.
func (b *balancer) serveRelay() {
	handlers := relaytest.Handlers(func(s relaytest.Stream) error {
		err := s.SendHeader(nil)
		<-s.Context().Done()
		return err
	})
	conn, ready := testkit.Dial(b.t, b.address, worker.DialOptions(nil)...), make(chan struct{}, 1)
	testkit.Background(b.t, func(ctx context.Context) error {
		return worker.Run(ctx, conn, handlers, worker.Options{
			Slots: 2000, DrainTimeout: time.Millisecond, Log: slog.New(slog.DiscardHandler),
			OnRegistered: func(worker.Registration) { ready <- struct{}{} },
		})
	})
	testkit.Receive(b.t, "the worker is registered", ready)
}

// stallRelayed starts a call that sends up to 4 MiB, and reads only its headers.
func (b *balancer) stallRelayed(conn *grpc.ClientConn, method string, message []byte) {
	call, err := relaytest.Begin(b.ctx, conn, method)
	b.must(err)
	go func() { // it ends with b.ctx
		for sent := 0; call.Send(message) == nil && method == relaytest.Own && sent < 4*mib; sent += len(message) {
		}
	}()
	_, _ = call.Header() // the balancer may have ended the call
}

func (b *balancer) echo(conn *grpc.ClientConn, method string, size int) {
	got, err := relaytest.Invoke(b.ctx, conn, method, make([]byte, size))
	if len(got) != size {
		b.t.Fatalf("a healthy call of %s got %d bytes of %d: %v", method, len(got), size, err)
	}
}
