package doctor

import (
	"context"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/border/grpcport"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/grpconly"
	"reparto/internal/test/testkit/oldbalancer"
	"reparto/internal/wire/feature"
)

func TestMain(m *testing.M) {
	testkit.Overlap(8)
	goleak.VerifyTestMain(m)
}

// TestDoctor_GoodConnection_FindsNoFault also compares the balancer's state before and after the examination.
func TestDoctor_GoodConnection_FindsNoFault(t *testing.T) {
	b := serve(t, listenTCP(t), api.Options{}, dispatch.Options{Heartbeat: 500 * time.Millisecond})
	before := b.holds(t)
	r := b.examine(t, Options{Idle: time.Second})
	for _, check := range []string{
		"connect", "http2", "proxy", "balancer", "health", "rights", "round-trip", "stream", "clock", "spread", "message", "volume", "idle-client", "idle-worker",
	} {
		r.want(t, check, OK, "")
	}
	r.want(t, "tls", Skip, "--tls")
	r.want(t, "rights", OK, "may submit, ask about tasks, work, administer")
	r.want(t, "message", OK, "16 MiB pass")
	r.want(t, "volume", OK, "32 MiB pass")
	r.want(t, "idle-client", OK, "kept for 1s, and worked at once")
	if r.Failed() || !r.Reached || len(r.Advice) != 0 {
		t.Errorf("failed %v, reached %v, advice %v", r.Failed(), r.Reached, r.Advice)
	}
	if after := b.holds(t); after != before {
		t.Errorf("the balancer holds %s, and held %s before", after, before)
	}
}

func TestDoctor_OldBalancer_NamesTheRemedy(t *testing.T) {
	b := serve(t, listenTCP(t), api.Options{}, dispatch.Options{})
	old := oldbalancer.Start(t, b.address)
	b.address, b.way = old.Address, new(net.Dialer).DialContext
	r := b.examine(t, Options{Largest: -1})
	r.want(t, "release", Fail, "older than "+feature.Release)
	for _, f := range r.Findings {
		if f.Status == Fail && !strings.Contains(f.Do, "upgrade the balancers first") {
			t.Errorf("got %+v", f)
		}
	}
	old.Upgrade()
	if r = b.examine(t, Options{Largest: -1}); r.Failed() {
		t.Errorf("after the upgrade: %+v", r.Findings)
	}
}

func TestDoctor_PartsTurnedOff_SendsNothingForThem(t *testing.T) {
	b := serve(t, listenTCP(t), api.Options{}, dispatch.Options{})
	r := b.examine(t, Options{Largest: -1})
	r.want(t, "idle", Skip, "--idle 90s")
	r.want(t, "message", Skip, "not asked for")
	r.want(t, "volume", Skip, "not asked for")
	r = b.examine(t, Options{Largest: 10000})
	r.want(t, "message", OK, "9.8 KiB pass")
}

func TestDoctor_ContextEnds_Returns(t *testing.T) {
	b := serve(t, listenTCP(t), api.Options{}, dispatch.Options{})
	ctx, cancel := context.WithCancel(t.Context())
	o := b.options(Options{Idle: time.Hour, Largest: -1})
	held := make(chan struct{})
	var r *Report
	var err error
	var done sync.WaitGroup
	done.Go(func() {
		r, err = Examine(ctx, o, func(f Finding) {
			if f.Check == "volume" { // the last check before idle streams are held
				close(held)
			}
		})
	})
	<-held
	cancel()
	done.Wait()
	if err != context.Canceled || len(r.Findings) == 0 {
		t.Errorf("got %v with %d findings", err, len(r.Findings))
	}
	testkit.Eventually(t, "the worker has left", func() bool { return b.d.Info().Sessions == 0 })
}

// balancer is a real balancer, perhaps behind a proxy.
type balancer struct {
	d    *dispatch.Dispatcher
	s    *grpcport.Server
	lis  net.Listener
	dial func(ctx context.Context) (net.Conn, error) // connects to the balancer directly
	// address is the address that clients dial, and way connects to it. A proxy
	// replaces both with its own.
	address string
	way     func(ctx context.Context, network, address string) (net.Conn, error)
}

func listenTCP(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// serve starts a balancer and stops it when the test ends.
func serve(t *testing.T, l net.Listener, o api.Options, do dispatch.Options) *balancer {
	t.Helper()
	return servePort(t, l, grpcport.Options{}, o, do)
}

func servePort(t *testing.T, l net.Listener, port grpcport.Options, o api.Options, do dispatch.Options) *balancer {
	t.Helper()
	if do.Store == nil {
		do.Store = memory.New()
	}
	running := grpconly.Serve(t, l, grpconly.Options{Dispatch: do, API: o, Port: port})
	b := &balancer{d: running.Dispatcher, s: running.Port, lis: l, address: running.Address}
	b.dial = dialer(l)
	b.way = func(ctx context.Context, _, _ string) (net.Conn, error) { return b.dial(ctx) }
	return b
}

// dialer returns a function that connects to a listener, which may be in memory.
func dialer(l net.Listener) func(ctx context.Context) (net.Conn, error) {
	if inside, ok := l.(interface {
		DialContext(context.Context) (net.Conn, error)
	}); ok {
		return inside.DialContext
	}
	return func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", l.Addr().String())
	}
}

// options completes o for this balancer.
func (b *balancer) options(o Options) Options {
	o.Connect = b.way
	if o.Timeout == 0 {
		o.Timeout = testkit.Patience
	}
	if o.Target == "" {
		o.Target = b.address
	}
	if o.Target == "bufconn" { // an address that can't be parsed
		o.Target = "127.0.0.1:9090"
	}
	if o.Dial == nil {
		o.Dial = func(more ...grpc.DialOption) (*grpc.ClientConn, error) {
			options := []grpc.DialOption{
				grpc.WithTransportCredentials(insecure.NewCredentials()),
				grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: pingEvery, Timeout: 10 * time.Second, PermitWithoutStream: true}),
				grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) { return b.way(ctx, "tcp", address) }),
			}
			if o.Credentials != nil {
				options = append(options, grpc.WithTransportCredentials(o.Credentials))
			}
			return grpc.NewClient("passthrough:///"+o.Target, append(options, more...)...)
		}
	}
	return o
}

// found is a report with assertions for tests.
type found struct{ *Report }

func (b *balancer) examine(t *testing.T, o Options) found {
	t.Helper()
	r, err := Examine(t.Context(), b.options(o), func(Finding) {})
	if err != nil {
		t.Fatal(err)
	}
	return found{r}
}

// want asserts that a check has exactly one finding, with this status, and that its
// texts contain all parts. It returns the finding.
func (r found) want(t *testing.T, check string, s Status, parts ...string) Finding {
	t.Helper()
	var hits []Finding
	for _, f := range r.Findings {
		if f.Check == check {
			hits = append(hits, f)
		}
	}
	if len(hits) != 1 {
		t.Errorf("%d findings of %s, want one; all: %+v", len(hits), check, r.Findings)
		return Finding{}
	}
	f := hits[0]
	if f.Status != s {
		t.Errorf("%s is %s, want %s: %+v", check, f.Status, s, f)
	}
	for _, part := range parts {
		if !strings.Contains(f.Said+" "+f.Do, part) {
			t.Errorf("%s does not say %q: %s. Do: %s", check, part, f.Said, f.Do)
		}
	}
	if (f.Status == Fail || f.Status == Warn) && f.Do == "" {
		t.Errorf("%s does not say what to do: %+v", check, f)
	}
	return f
}

// lines asserts that the advice for a proxy has exactly one line for each of these
// words, in this order.
func (r found) lines(t *testing.T, proxy string, words ...string) {
	t.Helper()
	for _, a := range r.Advice {
		if a.Proxy != proxy {
			continue
		}
		if len(a.Lines) != len(words) {
			t.Errorf("%s: %d lines, want %d: %q", proxy, len(a.Lines), len(words), a.Lines)
			return
		}
		for i, w := range words {
			if !strings.Contains(a.Lines[i], w) {
				t.Errorf("%s: line %q, want %q", proxy, a.Lines[i], w)
			}
		}
		return
	}
	t.Errorf("no advice for %s: %+v", proxy, r.Advice)
}

// holds describes the clients, workers and tasks that the balancer currently holds.
func (b *balancer) holds(t *testing.T) string {
	t.Helper()
	conn, err := b.options(Options{}).Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	admin := pb.NewAdminServiceClient(conn)
	functions, err := admin.ListFunctions(ctx, &pb.ListFunctionsRequest{})
	if err != nil {
		t.Fatal(err)
	}
	workers, err := admin.ListWorkers(ctx, &pb.ListWorkersRequest{})
	if err != nil {
		t.Fatal(err)
	}
	tasks, err := pb.NewTaskServiceClient(conn).ListTasks(ctx, &pb.ListTasksRequest{})
	if err != nil {
		t.Fatal(err)
	}
	i := b.d.Info()
	return strings.Join(strings.Fields(functions.String()+"|"+workers.String()+"|"+tasks.String()), " ") +
		strings.Repeat(" task", i.Queued+i.Running+i.Scheduled)
}
