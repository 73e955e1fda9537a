package grpcport

import (
	"bytes"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	reflectionpb "google.golang.org/grpc/reflection/grpc_reflection_v1"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/test/testkit"
)

// rawClient is a minimal HTTP/2 client that ignores pings and GOAWAY.
type rawClient struct {
	t    *testing.T
	conn net.Conn
	f    *http2.Framer
}

// newRawClient connects with a flow-control window of that many bytes per stream.
func newRawClient(t *testing.T, h *house, window uint32) *rawClient {
	t.Helper()
	conn, err := h.lis.DialContext(h.ctx)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	c := &rawClient{t: t, conn: conn, f: http2.NewFramer(conn, conn)}
	c.must(conn.Write([]byte(http2.ClientPreface)))
	c.must(0, c.f.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: window}))
	c.must(0, c.f.WriteSettingsAck())
	return c
}

func (c *rawClient) must(_ int, err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// call starts a call on the first stream, with an empty message.
func (c *rawClient) call(method string) {
	c.t.Helper()
	var block bytes.Buffer
	to := hpack.NewEncoder(&block)
	for _, h := range [][2]string{
		{":method", "POST"}, {":scheme", "http"}, {":path", method}, {":authority", "house"},
		{"content-type", "application/grpc"}, {"te", "trailers"},
	} {
		c.must(0, to.WriteField(hpack.HeaderField{Name: h[0], Value: h[1]}))
	}
	c.must(0, c.f.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: block.Bytes(), EndHeaders: true}))
	c.must(0, c.f.WriteData(1, true, make([]byte, 5)))
}

// answered reads up to the call's trailers and returns the number of bytes before them.
func (c *rawClient) answered() (n int) {
	c.t.Helper()
	for {
		frame, err := c.f.ReadFrame()
		if err != nil {
			c.t.Fatalf("no answer: %v", err)
		}
		switch f := frame.(type) {
		case *http2.DataFrame:
			n += len(f.Data())
		case *http2.HeadersFrame:
			if f.StreamEnded() {
				return n
			}
		}
	}
}

// TestDrain_IdleConnection_IsNotAwaited: clients on gRPC's C core do not read while they have
// no open call, so they see a GOAWAY seconds later.
func TestDrain_IdleConnection_IsNotAwaited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := serve(t, dispatch.Options{}, api.Options{})
		c := newRawClient(t, h, 1<<16)
		c.call("/grpc.health.v1.Health/Check")
		c.answered()
		began := time.Now()
		if err := h.s.Drain(h.ctx); err != nil {
			t.Error(err)
		}
		if took := time.Since(began); took > time.Second {
			t.Errorf("it took %v with an idle client", took)
		}
	})
}

// TestDrain_AnswerReadSlowly_IsAwaited: the handler has already returned.
func TestDrain_AnswerReadSlowly_IsAwaited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := serve(t, dispatch.Options{}, api.Options{})
		c := newRawClient(t, h, 0)
		c.call("/reparto.v1.AdminService/GetServerInfo")
		synctest.Wait() // the handler has returned
		drained := make(chan error, 1)
		began := time.Now()
		go func() { drained <- h.s.Drain(h.ctx) }()
		time.Sleep(3 * time.Second)
		c.must(0, c.f.WriteWindowUpdate(1, 1<<16))
		if n := c.answered(); n <= 5 {
			t.Errorf("an answer of %d bytes", n)
		}
		if err := <-drained; err != nil {
			t.Error(err)
		}
		if took := time.Since(began); took > 4*time.Second {
			t.Errorf("it took %v, with an answer that was read after 3 s", took)
		}
	})
}

// TestDrain_StreamsThatOnlyWait_EndAtOnce: clients that watch the health keep a stream
// open all the time.
func TestDrain_StreamsThatOnlyWait_EndAtOnce(t *testing.T) {
	for name, open := range map[string]func(h *house) (end func() error, err error){
		"health": func(h *house) (func() error, error) {
			watch, err := healthpb.NewHealthClient(h.conn).Watch(h.ctx, &healthpb.HealthCheckRequest{})
			return func() error { _, err := watch.Recv(); return err }, err
		},
		"reflection": func(h *house) (func() error, error) {
			info, err := reflectionpb.NewServerReflectionClient(h.conn).ServerReflectionInfo(h.ctx)
			return func() error { _, err := info.Recv(); return err }, err
		},
		"worker that has not registered": func(h *house) (func() error, error) {
			work, err := pb.NewWorkerServiceClient(h.conn).Work(h.ctx)
			return func() error { _, err := work.Recv(); return err }, err
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := serve(t, dispatch.Options{}, api.Options{})
				next, err := open(h)
				if err != nil {
					t.Fatal(err)
				}
				synctest.Wait() // the handler has started
				began := time.Now()
				if err := h.s.Drain(h.ctx); err != nil {
					t.Error(err)
				}
				if took := time.Since(began); took > time.Second {
					t.Errorf("it took %v", took)
				}
				for err == nil { // skips the earlier health status
					err = next()
				}
				wants(t, err, refused{codes.Unavailable, "DRAINING", "", true})
			})
		})
	}
}

func TestDrain_WaitTask_Ends(t *testing.T) {
	h, k := serveShelf(t, dispatch.Options{})
	k.Put(&task.Record{Task: task.Task{ID: "a", Function: "f"}, State: task.Queued})
	got := make(chan error, 1)
	go func() {
		_, err := h.tasks.WaitTask(h.ctx, &pb.WaitTaskRequest{TaskId: "a", Timeout: durationpb.New(10 * time.Minute)})
		got <- err
	}()
	testkit.Eventually(h.t, "the call waits", func() bool { return k.Waiting.Load() == 1 })
	if err := h.s.Drain(h.ctx); err != nil {
		t.Fatal(err)
	}
	wants(t, <-got, refused{codes.Unavailable, "DRAINING", "", true})
	_, err := h.s.services.WaitTask(h.ctx, &pb.WaitTaskRequest{TaskId: "a", Timeout: durationpb.New(10 * time.Minute)})
	wants(t, err, refused{codes.Unavailable, "DRAINING", "", true}) // a call after the end
}
