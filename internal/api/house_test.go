package api_test

import (
	"context"
	"net"
	"sync"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/border/grpcport"
	"reparto/internal/engine/dispatch"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/apitest"
)

// Limits of the contract that are no options.
const (
	maxEnqueue = 1000 // tasks in a request
	// Limits of a report of text peers: entries, and characters of an address or a port.
	maxTextReport, maxTextAddress = 1000, 64
	bug                           = "a bug in the balancer; its log has the details"
)

// house is the services with the real dispatcher, and a client that calls them through gRPC.
type house struct {
	t        testing.TB
	ctx      context.Context // ends with the test, or after testkit.Patience
	d        *dispatch.Dispatcher
	services *api.Services
	conn     *grpc.ClientConn
	tasks    pb.TaskServiceClient
	admin    pb.AdminServiceClient
}

// serve starts a house that is closed when the test ends.
func serve(t testing.TB, do dispatch.Options, o api.Options) *house {
	t.Helper()
	return serveInside(t, do, o, func(d *dispatch.Dispatcher) api.Backend { return d })
}

// serveInside is serve with a decorator of the dispatcher.
func serveInside(t testing.TB, do dispatch.Options, o api.Options, wrap func(*dispatch.Dispatcher) api.Backend) *house {
	t.Helper()
	d, err := dispatch.Open(do)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(d.Close)
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	t.Cleanup(cancel)
	h := &house{t: t, ctx: ctx, d: d, services: api.New(wrap(d), o)}
	h.conn = connect(t, h.services)
	h.tasks, h.admin = pb.NewTaskServiceClient(h.conn), pb.NewAdminServiceClient(h.conn)
	return h
}

// connect serves the services over gRPC until the test ends.
func connect(t testing.TB, services *api.Services) *grpc.ClientConn {
	t.Helper()
	s, l := grpcport.NewServer(services, grpcport.Options{}), bufconn.Listen(1<<20)
	var served sync.WaitGroup
	served.Go(func() { services.Run(t.Context()) })
	served.Go(func() { _ = s.Serve(l) })
	conn, err := grpc.NewClient("passthrough:house", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) }),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(64<<20)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close(); s.Close(); served.Wait() })
	return conn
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
