package server

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/engine/account"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

func TestStreamCall_CallerLeaves_CancelsTheHandler(t *testing.T) {
	streaming(t, func(s *streamScene) {
		s.w.Send(1, "a")
		s.answer.want("a")
		s.answer.leave()
		s.w.Await("the cancel", func(f *pb.WorkResponse) bool { return len(f.GetCancelTasks()) > 0 })
	})
}

func TestStreamCall_CallersLeaveAfterAPiece_BlamesNoWorker(t *testing.T) {
	for _, name := range []string{"direct", "link"} {
		simulate(t, func(t *testing.T, at *site) {
			var log testkit.Output
			o := Options{Log: log.Logger(slog.LevelWarn)}
			door := at.linked("a", o)
			pool := door
			if name == "link" {
				pool = at.linked("b", o)
			}
			pool.work(worker.Handlers{"f": func(ctx context.Context, _ worker.Task) ([]byte, error) {
				_ = worker.Emit(ctx, []byte("a"))
				<-ctx.Done()
				return nil, ctx.Err()
			}}, 1)
			for range 20 {
				answer := door.streamCall(t, &pb.SubmitRequest{Function: "f"})
				answer.want("a")
				time.Sleep(time.Second)
				answer.leave()
			}
			if time.Sleep(time.Second); strings.Contains(log.String(), "failing") {
				t.Errorf("%s: the log has %s", name, &log)
			}
		})
	}
}

// floodHandlers has the function "flood", which emits 200 numbered pieces of 16,000 bytes, and counts them.
func floodHandlers(emitted *atomic.Int32) worker.Handlers {
	return worker.Handlers{"flood": func(ctx context.Context, _ worker.Task) ([]byte, error) {
		for i := range 200 {
			if err := worker.Emit(ctx, []byte(floodPiece(i))); err != nil {
				return nil, err
			}
			emitted.Add(1)
		}
		return []byte("done"), nil
	}}
}

func floodPiece(i int) string { return fmt.Sprintf("%16000d", i) }

func (a *answerLines) wantFlood() {
	a.t.Helper()
	for i := range 200 {
		a.want(floodPiece(i))
	}
	a.want("= done")
}

var smallWindow = grpc.WithStaticStreamWindowSize(64 << 10)

func TestStreamCall_CallerPauses_BlocksOnlyItsHandler(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b, emitted := at.balancer("a", Options{}, smallWindow), new(atomic.Int32)
		b.work(floodHandlers(emitted), 2)
		paused := b.streamCall(t, &pb.SubmitRequest{Function: "flood"})
		time.Sleep(50 * time.Second)
		if n := emitted.Load(); n < 16 || n > 30 {
			t.Errorf("the handler has emitted %d pieces that nobody reads", n)
		}
		began := time.Now()
		if b.streamCall(t, &pb.SubmitRequest{Function: "flood"}).wantFlood(); time.Since(began) > 100*time.Millisecond {
			t.Errorf("another stream has waited for %v", time.Since(began))
		}
		paused.wantFlood()
	})
}

func TestStreamCall_StalledCallerLeaves_FreesTheMemoryOfItsPieces(t *testing.T) {
	simulate(t, func(t *testing.T, at *site) {
		b := at.balancer("a", Options{}, smallWindow)
		b.work(floodHandlers(new(atomic.Int32)), 1)
		stalled := b.streamCall(t, &pb.SubmitRequest{Function: "flood"})
		testkit.Eventually(t, "the unread pieces are counted", func() bool { return b.s.Memory()[account.Pieces] > 0 })
		synctest.Wait()
		stalled.leave()
		testkit.Eventually(t, "the call holds no memory", func() bool {
			held := b.s.Memory()
			return held[account.Pieces] == 0 && held[account.Readers] == 0
		})
	})
}
