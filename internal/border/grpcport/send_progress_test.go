package grpcport

import (
	"context"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/apitest"
	"reparto/internal/wire"
	"reparto/worker"
)

// A photo takes three times the send limit to pass a slowConn.
const (
	slowRate      = 1 << 20 // bytes a second
	photoBytes    = 3 * slowRate
	slowSendLimit = time.Second
	photos        = 3
)

// slowConn receives slowRate bytes in a simulated second.
type slowConn struct {
	net.Conn
	ended <-chan struct{}
}

func (c slowConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	select {
	case <-time.After(time.Duration(n) * time.Second / slowRate):
	case <-c.ended:
	}
	return n, err
}

// overSlowLink returns the house as the peers on one slow connection reach it.
func (h *house) overSlowLink() *house {
	dialer := grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
		c, err := h.lis.DialContext(ctx)
		return slowConn{c, h.ctx.Done()}, err
	})
	conn, err := grpc.NewClient("passthrough:house", append(worker.DialOptions(nil), dialer)...)
	if err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(func() { conn.Close() })
	far := *h
	far.conn, far.tasks, far.work = conn, pb.NewTaskServiceClient(conn), pb.NewWorkerServiceClient(conn)
	return &far
}

func (c *client) submitPhotos(function string) {
	for n := range uint64(photos) {
		c.submit(streamTask(n, function, strings.Repeat("x", photoBytes)))
	}
}

func (c *client) wantPhotos() {
	c.h.t.Helper()
	for n := range uint64(photos) {
		if o := c.outcome(n); len(o.Result) != photoBytes || o.Attempt != 1 {
			c.h.t.Errorf("task %d has %d bytes from attempt %d, want the photo at once", n, len(o.Result), o.Attempt)
		}
	}
}

func TestSendLimit_SlowLink_KeepsThePeer(t *testing.T) {
	for name, play := range map[string]func(near, far *house){
		"worker": func(near, far *house) {
			far.worker("w", photos, "f").Work(apitest.Echo)
			c := near.client()
			c.submitPhotos("f")
			c.wantPhotos()
		},
		"client": func(near, far *house) {
			near.worker("w", photos, "f").Work(apitest.Echo)
			c := far.client()
			c.submitPhotos("f")
			c.wantPhotos()
		},
		"watch": func(near, far *house) {
			w := near.worker("w", 1, "f")
			watch := far.watch(&pb.WatchTasksRequest{All: true})
			watch.recv()
			near.enqueue(&pb.EnqueueTask{Function: "f"})
			w.Answer(w.Task(), strings.Repeat("x", photoBytes))
			time.Sleep(slowSendLimit / 2) // the photo is on its way, so the next send blocks
			near.enqueue(&pb.EnqueueTask{Function: "f", TaskId: "last"})
			w.Answer(w.Task(), "")
			watch.until("last", succeeded)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := serve(t, dispatch.Options{Store: memory.New(), SendLimit: slowSendLimit}, api.Options{})
				play(h, h.overSlowLink())
			})
		})
	}
}

func TestCodec_PayloadsOfAnySize_MostOfALargeMessageShowsProgress(t *testing.T) {
	for size := 100; size < 1<<20; size += size / 2 {
		frame := &pb.SubmitStreamResponse{}
		for range 1 << 20 / size {
			frame.Outcomes = append(frame.Outcomes, &pb.StreamOutcome{Result: make([]byte, size)})
		}
		moved := false
		buffers, err := codec{wire.Codec{Share: true}}.Marshal(&sender{message: frame, moved: func() { moved = true }})
		unseen := 0
		for _, b := range buffers {
			moved = false
			if data := b.ReadOnlyData(); !moved {
				unseen += len(data)
			}
		}
		if err != nil || unseen > buffers.Len()/100 {
			t.Errorf("results of %d bytes: %d of %d bytes show no progress; %v", size, unseen, buffers.Len(), err)
		}
		buffers.Free()
	}
}

// A proxy may carry the streams of several workers on one connection.
func TestSendLimit_OnlyAnotherStreamMoves_DropsTheWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &testkit.Output{}
		h := serve(t, dispatch.Options{SendLimit: slowSendLimit, Log: log.Logger(slog.LevelWarn)}, api.Options{})
		far, c := h.overSlowLink(), h.client()
		stuck := far.worker("stuck", photos, "unread")
		far.worker("reading", photos, "f").Work(apitest.Echo)
		h.client().submitPhotos("unread")
		c.submitPhotos("f")

		time.Sleep(4 * slowSendLimit) // its window is full after two, and the other stream moves for ten
		if err := logged(log, `msg="worker left" worker_id=stuck`); err != nil {
			t.Error(err)
		}
		c.wantPhotos()
		wants(t, stuck.End(), refused{codes.Aborted, "SEND_BLOCKED", "", true})
	})
}
