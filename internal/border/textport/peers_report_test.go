package textport

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"reparto/client"
	"reparto/internal/border/textport/report"
)

// reportedPeers returns the peers that the balancer lists, by kind.
func (h *stack) reportedPeers() map[report.Kind]report.Peer {
	h.t.Helper()
	c := client.New(h.conn)
	defer func() { _ = c.Close() }()
	got := map[report.Kind]report.Peer{}
	for p, err := range report.List(h.t.Context(), c) {
		if err != nil {
			h.t.Fatal(err)
		}
		if was, twice := got[p.Kind]; twice {
			h.t.Fatalf("two %ss are listed: %+v and %+v", p.Kind, was, p)
		}
		got[p.Kind] = p
	}
	return got
}

func TestReport_TextPeers_ReachTheBalancer(t *testing.T) {
	t.Parallel()
	h := open(t, Options{ID: "web1", ReportInterval: 5 * time.Millisecond})
	h.worker("worker_1").obey(textSum)
	c := h.client()
	for range 3 {
		c.send("TASK|t1|1,2\n")
		c.want("RESULT|t1|3\n")
	}
	_ = h.client() // a client that sends nothing
	var got map[report.Kind]report.Peer
	until(t, "all peers are reported", func() bool {
		got = h.reportedPeers()
		return got[report.Client].Tasks == 3 && got[report.Worker].Tasks == 3 && got[report.Client].Connections == 2
	})
	for kind, addr := range map[report.Kind]net.Addr{report.Client: h.a.ClientAddr(), report.Worker: h.a.WorkerAddr()} {
		p := got[kind]
		if p.Address != "127.0.0.1" || p.Port != addr.String() || p.Adapter != "web1" || p.FirstSeen <= 0 || p.FirstSeen < p.LastSeen || p.LastSeen > maxWait {
			t.Errorf("the %s is %+v", kind, p)
		}
	}
	_ = c.Close()
	until(t, "it left", func() bool { return h.reportedPeers()[report.Client].Connections == 1 })
	if strings.Contains(h.log.String(), "can't report the text peers") {
		t.Errorf("a report failed:\n%s", h.log)
	}
}

// The last report contains all events since the previous one, and the reports of
// another run are added.
func TestReport_Stop_SendsALastOne(t *testing.T) {
	t.Parallel()
	h := open(t, Options{ID: "web1"})
	h.grpcWorker(sum)
	c := h.client()
	c.send("TASK|t1|1,2\n")
	c.want("RESULT|t1|3\n")
	if got := h.reportedPeers(); len(got) != 0 {
		t.Errorf("before the first interval is over %+v was reported", got)
	}
	_ = c.Close()
	if err := h.stop(); err != nil {
		t.Fatal(err)
	}
	if p := h.reportedPeers()[report.Client]; p.Tasks != 1 || p.Connections != 0 {
		t.Errorf("at the end %+v was reported", p)
	}

	b, err := Listen(Options{ID: "web1", ClientAddress: "127.0.0.1:0", ReportInterval: -1})
	if err != nil {
		t.Fatal(err)
	}
	b.o.ReportInterval = time.Hour // only the final report is sent
	ctx, cancel := context.WithCancel(t.Context())
	var served sync.WaitGroup
	served.Go(func() { _ = b.Serve(ctx, h.conn) })
	c = h.dial(b.ClientAddr())
	for range 2 {
		c.send("TASK|t1|1,2\n")
		c.want("RESULT|t1|3\n")
	}
	_ = c.Close()
	cancel()
	served.Wait()
	if p := h.reportedPeers()[report.Client]; p.Tasks != 3 {
		t.Errorf("after another run %+v is known, want 3 tasks", p)
	}
}

func TestReport_TurnedOff_SendsNothing(t *testing.T) {
	t.Parallel()
	h := open(t, Options{ReportInterval: -1})
	c := h.client()
	h.counts(func(n Counters) bool { return n.OpenClients == 1 })
	_ = c.Close()
	if err := h.stop(); err != nil {
		t.Fatal(err)
	}
	if got := h.reportedPeers(); len(got) != 0 {
		t.Errorf("%+v was reported", got)
	}
}

// rejectingConn is a connection to a balancer that rejects reports while broken is set.
type rejectingConn struct {
	grpc.ClientConnInterface
	mu      sync.Mutex
	broken  error
	reports int
}

func (d *rejectingConn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.reports++
	return d.broken
}

func (d *rejectingConn) setError(err error) { d.mu.Lock(); d.broken = err; d.mu.Unlock() }

func (d *rejectingConn) asked() int { d.mu.Lock(); defer d.mu.Unlock(); return d.reports }

// Repeated failures are logged once, and so is the first success after them.
func TestReport_Failures_AreLoggedOnce(t *testing.T) {
	t.Parallel()
	log := new(logBuffer)
	a, err := Listen(Options{ClientAddress: "127.0.0.1:0", ReportInterval: time.Millisecond, Log: slog.New(slog.NewTextHandler(log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	conn := &rejectingConn{broken: status.Error(codes.Unimplemented, "never heard of it")}
	ctx, cancel := context.WithCancel(t.Context())
	var served sync.WaitGroup
	served.Go(func() { _ = a.Serve(ctx, conn) })
	defer served.Wait()
	defer cancel()
	peer, err := net.Dial("tcp", a.ClientAddr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = peer.Close() }()
	lines := func(level string) int { return strings.Count(log.String(), "level="+level+" msg=\"") }
	until(t, "it tries on", func() bool { return conn.asked() > 5 })
	before := lines("INFO")
	if n := lines("WARN"); n != 1 || !strings.Contains(log.String(), "never heard of it") {
		t.Errorf("%d warnings in\n%s", n, log)
	}
	conn.setError(nil)
	until(t, "a report arrives again", func() bool { return lines("INFO") == before+1 })
	tried := conn.asked()
	until(t, "it goes on", func() bool { return conn.asked() > tried+5 })
	if lines("INFO") != before+1 || lines("WARN") != 1 {
		t.Errorf("the log is\n%s", log)
	}
	conn.setError(status.Error(codes.Unavailable, "gone"))
	until(t, "it fails again", func() bool { return lines("WARN") == 2 })
}

// A balancer that does not answer delays the adapter's end only briefly.
func TestReport_HangingBalancer_DelaysTheEndBriefly(t *testing.T) {
	t.Parallel()
	a, err := Listen(Options{ClientAddress: "127.0.0.1:0", ReportInterval: time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	hangs := make(chan struct{}, 100)
	conn := hanging(func(ctx context.Context) error { hangs <- struct{}{}; <-ctx.Done(); return ctx.Err() })
	ctx, cancel := context.WithCancel(t.Context())
	var served sync.WaitGroup
	served.Go(func() { _ = a.Serve(ctx, conn) })
	peer, err := net.Dial("tcp", a.ClientAddr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = peer.Close() }()
	<-hangs // a report is in progress
	_ = peer.Close()
	began := time.Now()
	cancel()
	served.Wait()
	if d := time.Since(began); d > reportTimeout/2 {
		t.Errorf("it took %v to stop", d)
	}
}

type hanging func(context.Context) error

func (h hanging) Invoke(ctx context.Context, _ string, _, _ any, _ ...grpc.CallOption) error {
	return h(ctx)
}

func (h hanging) NewStream(ctx context.Context, _ *grpc.StreamDesc, _ string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, h(ctx)
}

func TestReport_DefaultID_HasMachineAndPorts(t *testing.T) {
	t.Parallel()
	var ids []string
	for _, o := range []Options{
		{ClientAddress: "127.0.0.1:0", WorkerAddress: "127.0.0.1:0"}, {ClientAddress: "127.0.0.1:0"}, {WorkerAddress: "127.0.0.1:0", ID: "web1"},
	} {
		a, err := Listen(o)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = a.Close() }()
		if id := a.id(); o.ID == "" {
			for _, addr := range []net.Addr{a.ClientAddr(), a.WorkerAddr()} {
				if addr != nil && !strings.Contains(id+":", fmt.Sprintf(":%d:", addr.(*net.TCPAddr).Port)) {
					t.Errorf("%q does not name the port of %v", id, addr)
				}
			}
		} else if id != o.ID {
			t.Errorf("%q became the id %q", id, o.ID)
		}
		if slices.Contains(ids, a.id()) {
			t.Errorf("%q is two adapters", a.id())
		}
		ids = append(ids, a.id())
	}
}
