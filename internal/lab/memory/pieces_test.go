//go:build unix

package memory

import (
	"bufio"
	"context"
	"fmt"
	"log/slog"
	"net"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

func TestStreams_AThousandStalledCallers_StayWithinTheAccountAndStopNoOther(t *testing.T) {
	testkit.Long(t)
	const limit, pieces = 256 * mib, 64
	for door, stall := range map[string]func(*balancer) bool{"gRPC": (*balancer).stallByGRPC, "HTTP": (*balancer).stallByHTTP} {
		t.Run(door, func(t *testing.T) {
			b := startWith(t, limit)
			defer b.end()
			emitted := b.emit(pieces)
			account, most := b.sum("/metrics", `\nreparto_memory_limit_bytes (\S+)`), 0
			accepted := 0
			for i := range 1000 {
				if stall(b) {
					accepted++
				}
				if i%50 < 49 {
					continue
				}
				healthy, err := b.tasks.StreamCall(b.ctx, &pb.SubmitRequest{Function: "other"})
				b.must(err)
				b.must(receive(pieces+1, healthy))
				held, all := b.counted("pieces"), b.counted(`\w+`)
				if most = max(most, held); held > account/2 || all > account {
					t.Fatalf("pieces take %d bytes, and all %d, of %d", held, all, account)
				}
			}
			live := b.live()
			t.Logf("%d MiB are live; pieces took at most %d MiB, of an account of %d MiB", live/mib, most/mib, account/mib)
			if most < account/5 || live > account+caches {
				t.Error("the pieces are not counted")
			}
			if each := emitted.Load() / int64(accepted); each > mib && runtime.GOOS == "linux" {
				t.Errorf("each caller has got its handler to emit %d bytes, which the kernel holds", each)
			}
			b.end()
			testkit.Eventually(t, "no piece is counted", func() bool { return b.counted("(?:pieces|readers)") == 0 })
		})
	}
}

// emit starts a worker whose functions "f" and "other" emit so many large pieces, or with a payload emit without end.
// It returns the number of bytes.
func (b *balancer) emit(pieces int) *atomic.Int64 {
	emitted := new(atomic.Int64)
	handler := func(ctx context.Context, task worker.Task) (_ []byte, err error) {
		piece := []byte(strings.Repeat("x", 16_000))
		for i := 0; err == nil && (i < pieces || len(task.Payload) > 0); i++ {
			err = worker.Emit(ctx, piece)
			emitted.Add(int64(len(piece)))
		}
		return nil, err
	}
	conn, ready := testkit.Dial(b.t, b.address, worker.DialOptions(nil)...), make(chan struct{}, 1)
	testkit.Background(b.t, func(ctx context.Context) error {
		return worker.Run(ctx, conn, worker.Handlers{"f": handler, "other": handler}, worker.Options{
			Slots: 2000, DrainTimeout: time.Millisecond, Log: slog.New(slog.DiscardHandler),
			OnRegistered: func(worker.Registration) { ready <- struct{}{} },
		})
	})
	testkit.Receive(b.t, "the worker is registered", ready)
	return emitted
}

// stallByGRPC starts a call that it does not read, and reports whether the balancer has accepted that.
func (b *balancer) stallByGRPC() bool {
	stream, err := b.tasks.StreamCall(b.ctx, &pb.SubmitRequest{Function: "f", Payload: []byte("endless")})
	b.must(err)
	if err = receive(1, stream); status.Code(err) != codes.ResourceExhausted {
		b.must(err)
	}
	return err == nil
}

func (b *balancer) stallByHTTP() bool {
	conn, err := new(net.Dialer).DialContext(b.ctx, "tcp", strings.TrimPrefix(b.site, "http://"))
	b.must(err)
	context.AfterFunc(b.ctx, func() { _ = conn.Close() })
	b.must(conn.(*net.TCPConn).SetReadBuffer(4 << 10))
	_, err = fmt.Fprint(conn, "POST /v1/streams/f HTTP/1.1\r\nHost: localhost\r\nContent-Length: 7\r\n\r\nendless")
	b.must(err)
	line, err := bufio.NewReaderSize(conn, 16).ReadString('\n')
	isAccepted := strings.Contains(line, "200")
	if !isAccepted && !strings.Contains(line, "429") {
		b.t.Fatalf("got %q, %v", line, err)
	}
	return isAccepted
}
