package grpcport

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"testing"

	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/apitest"
)

func TestMain(m *testing.M) {
	testkit.Overlap(8)
	testkit.CollectRarely()
	goleak.VerifyTestMain(m)
}

// Limits of the contract that are not options of the Server.
const (
	maxEnqueue = 1000 // tasks in a request
	maxPage    = 1000 // entries
	// Limits of a report of text peers: entries, and characters of an address or a port.
	maxTextReport, maxTextAddress = 1000, 64
)

// house is a server with the real dispatcher, and a client connection to it.
type house struct {
	t     testing.TB
	ctx   context.Context // ends with the test, or after testkit.Patience
	d     *dispatch.Dispatcher
	s     *Server
	lis   *bufconn.Listener
	conn  *grpc.ClientConn
	tasks pb.TaskServiceClient
	work  pb.WorkerServiceClient
	admin pb.AdminServiceClient
}

// serve starts a house that is closed when the test ends.
func serve(t testing.TB, do dispatch.Options, o api.Options) *house {
	t.Helper()
	return servePort(t, do, o, Options{})
}

// servePort is serve with options for the Server.
func servePort(t testing.TB, do dispatch.Options, o api.Options, port Options) *house {
	t.Helper()
	return openHouse(t, do, port, func(d *dispatch.Dispatcher) *api.Services { return api.New(d, o) })
}

// serveInside is serve with a decorator of the dispatcher.
func serveInside(t testing.TB, do dispatch.Options, o api.Options, wrap func(*dispatch.Dispatcher) api.Backend) *house {
	t.Helper()
	return openHouse(t, do, Options{}, func(d *dispatch.Dispatcher) *api.Services { return api.New(wrap(d), o) })
}

func openHouse(t testing.TB, do dispatch.Options, port Options, newServices func(*dispatch.Dispatcher) *api.Services) *house {
	t.Helper()
	d, err := dispatch.Open(do)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	services := newServices(d)
	port.Log = services.Options().Log
	h := &house{t: t, ctx: ctx, d: d, s: NewServer(services, port), lis: bufconn.Listen(1 << 20)}
	var served sync.WaitGroup
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	served.Go(func() { services.Run(running) })
	served.Go(func() {
		if err := h.s.Serve(h.lis); err != nil && !errors.Is(err, grpc.ErrServerStopped) { // a short test may end first
			t.Errorf("Serve: %v", err)
		}
	})
	h.conn = h.dial()
	h.tasks, h.work, h.admin = pb.NewTaskServiceClient(h.conn), pb.NewWorkerServiceClient(h.conn), pb.NewAdminServiceClient(h.conn)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the dispatcher holds %+v", d.Info())
		}
		cancel()
		h.s.Close()
		stop()
		served.Wait()
		d.Close()
	})
	return h
}

// dial opens another connection, which is closed when the test ends.
func (h *house) dial() *grpc.ClientConn {
	h.t.Helper()
	conn, err := grpc.NewClient("passthrough:house",
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return h.lis.DialContext(ctx) }),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithStaticStreamWindowSize(64<<10), grpc.WithStaticConnWindowSize(1<<20),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(64<<20)))
	if err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(func() { conn.Close() })
	return conn
}

// openWork opens a Work stream without registering.
func (h *house) openWork() *apitest.Worker {
	h.t.Helper()
	stream, err := h.work.Work(h.ctx)
	if err != nil {
		h.t.Fatal(err)
	}
	return &apitest.Worker{T: h.t, Stream: stream}
}

// worker registers a worker, which must be accepted.
func (h *house) worker(id string, slots int32, functions ...string) *apitest.Worker {
	h.t.Helper()
	return h.register(&pb.Register{WorkerId: id, Slots: slots, Functions: functions})
}

func (h *house) register(r *pb.Register) *apitest.Worker {
	h.t.Helper()
	stream, ack := testkit.Register(h.ctx, h.t, h.conn, r)
	return &apitest.Worker{T: h.t, Stream: stream, Ack: ack}
}

// orderly converts io.EOF, a stream's end with OK, to nil.
func orderly(err error) error {
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// client is a scripted client on a SubmitStream.
type client struct {
	h      *house
	stream pb.TaskService_SubmitStreamClient
	limits *pb.ClientLimits
	cancel context.CancelFunc
	got    []*pb.StreamOutcome // received, but not yet returned by outcome
}

func (h *house) client() *client {
	h.t.Helper()
	ctx, cancel := context.WithCancel(h.ctx)
	h.t.Cleanup(cancel)
	stream, err := h.tasks.SubmitStream(ctx)
	if err != nil {
		h.t.Fatal(err)
	}
	f, err := stream.Recv()
	if err != nil {
		h.t.Fatal(err)
	}
	if f.Limits == nil || len(f.Outcomes) > 0 {
		h.t.Fatalf("the first frame is %v, want limits and nothing else", f)
	}
	return &client{h: h, stream: stream, limits: f.Limits, cancel: cancel}
}

func (c *client) send(f *pb.SubmitStreamRequest) {
	c.h.t.Helper()
	if err := c.stream.Send(f); err != nil && err != io.EOF {
		c.h.t.Fatal(err)
	}
}

func (c *client) submit(tasks ...*pb.StreamTask) {
	c.h.t.Helper()
	c.send(&pb.SubmitStreamRequest{Tasks: tasks})
}

// outcome waits for the outcome with the number and stores others for later.
func (c *client) outcome(number uint64) *pb.StreamOutcome {
	c.h.t.Helper()
	for {
		if i := slices.IndexFunc(c.got, func(o *pb.StreamOutcome) bool { return o.Number == number }); i >= 0 {
			o := c.got[i]
			c.got = slices.Delete(c.got, i, i+1)
			return o
		}
		f, err := c.stream.Recv()
		if err != nil {
			c.h.t.Fatalf("no outcome of number %d: %v", number, err)
		}
		if f.Limits != nil {
			c.h.t.Fatalf("limits came a second time: %v", f)
		}
		c.got = append(c.got, f.Outcomes...)
	}
}

// end reads until the stream ends and returns its error; nil means OK.
func (c *client) end() error {
	for {
		f, err := c.stream.Recv()
		if err != nil {
			return orderly(err)
		}
		c.got = append(c.got, f.Outcomes...)
	}
}

func streamTask(number uint64, function, payload string) *pb.StreamTask {
	return &pb.StreamTask{Number: number, Function: function, Payload: []byte(payload)}
}

func serveShelf(t testing.TB, do dispatch.Options) (*house, *apitest.Shelf) {
	k := apitest.NewShelf()
	return serveInside(t, do, api.Options{}, k.Wrap), k
}

// refused is an error as a peer receives it.
type refused struct {
	code   codes.Code
	reason string
	field  string // of BadRequest; "" if there must be none
	retry  bool   // whether there must be a RetryInfo
}

// wants fails unless err matches want; it returns the error's metadata.
func wants(t testing.TB, err error, want refused) map[string]string {
	t.Helper()
	return apitest.Wants(t, err, apitest.Refusal{Code: want.code, Reason: want.reason, Field: want.field, Retry: want.retry})
}

type submitted struct {
	resp *pb.SubmitResponse
	err  error
}

// submitting calls Submit in the background.
func submitting(h *house, req *pb.SubmitRequest) <-chan submitted { return h.submit(h.ctx, req) }

func (h *house) submit(ctx context.Context, req *pb.SubmitRequest) <-chan submitted {
	got := make(chan submitted, 1)
	go func() {
		resp, err := h.tasks.Submit(ctx, req)
		got <- submitted{resp, err}
	}()
	return got
}
