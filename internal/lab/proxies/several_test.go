package proxies

import (
	"context"
	"fmt"
	"net"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"google.golang.org/grpc"

	"reparto/client"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
)

// startBinary runs one of our binaries until the test ends.
func startBinary(t *testing.T, name string, args ...string) *testkit.Process {
	t.Helper()
	return testkit.Start(t, exec.Command(binaries.Path(t, name), args...))
}

func startBalancerProcess(t *testing.T, address string) *testkit.Process {
	t.Helper()
	p, _ := testkit.StartBalancer(t, binaries.Path(t, "balancer"), "--grpc", address)
	return p
}

// as makes a client dial from the given address, by which proxies distinguish clients.
func as(from string) client.Option {
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
	return client.WithDialOptions(grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
		return d.DialContext(ctx, "tcp", address)
	}))
}

// submitted returns the number of tasks that a balancer has received.
func submitted(t *testing.T, address string) (n int64) {
	t.Helper()
	resp, err := pb.NewAdminServiceClient(dial(t, address)).ListFunctions(t.Context(), &pb.ListFunctionsRequest{})
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range resp.GetFunctions() {
		n += f.GetSubmitted()
	}
	return n
}

// enqueue enqueues one task after another until the load is stopped.
func (l *load) enqueue(c *client.Client) {
	for !l.stopped.Load() {
		ctx, cancel := context.WithTimeout(l.t.Context(), testkit.Patience)
		_, err := c.Enqueue(ctx, client.DurableTask{Function: "echo"})
		cancel()
		if err != nil {
			l.t.Errorf("Enqueue: %v", err)
			return
		}
		l.done.Add(1)
	}
}

// TestProxy_OneOfTwoBalancersKilled_ClientsContinue: the proxy spreads clients over both balancers. If one
// dies, all clients continue with the other.
func TestProxy_OneOfTwoBalancersKilled_ClientsContinue(t *testing.T) {
	testkit.Long(t)
	each(t, func(t *testing.T, program string) {
		one, two := testkit.FreePort(t), testkit.FreePort(t)
		doomed := startBalancerProcess(t, one)
		startBalancerProcess(t, two)
		p := startProxy(t, program, one, two)
		w := startBinary(t, "worker", "--balancer", p.direct[0], "--balancer", p.direct[1])
		testkit.Eventually(t, "the worker is registered with both", func() bool { return strings.Count(w.Output(), "msg=registered") == 2 })

		var loads []*load
		goOn := func() {
			for _, l := range loads {
				l.goOn()
			}
		}
		// Start eight clients, and more if the proxy happens to send all of them to one
		// balancer.
		for i := 0; i < 8 || submitted(t, one) == 0 || submitted(t, two) == 0; i++ {
			if i == 64 {
				t.Fatal("64 clients, each with an address of its own, are all with one balancer")
			}
			c := dialSDK(t, p.address, as(fmt.Sprint("127.0.0.", 10+i)))
			l := startLoad(t, c, 2, true)
			l.callers.Go(func() { l.enqueue(c) })
			loads = append(loads, l)
			l.goOn()
		}
		goOn()
		doomed.Kill()
		goOn()
		startBalancerProcess(t, one)
		testkit.Eventually(t, "the worker is back", func() bool { return strings.Count(w.Output(), "msg=registered") == 3 })
		goOn()
		for _, l := range loads {
			l.end()
		}
	})
}

// TestHAProxy_StoppingBalancer_GetsNoNewStreams: HAProxy detects it by the health check,
// and running tasks continue.
func TestHAProxy_StoppingBalancer_GetsNoNewStreams(t *testing.T) {
	testkit.Long(t)
	testkit.Program(t, "haproxy")
	t.Parallel()
	address := testkit.FreePort(t)
	b := startBalancerProcess(t, address)
	p := startProxy(t, "haproxy", address, nobody)
	testkit.Eventually(t, "the balancer is found healthy", p.shows("balancer1", "L7OK"))
	w, c := startCrew(t, p.direct[0]), dialSDK(t, p.address)
	held := submit(t, c, client.Task{Function: "hold", Payload: []byte("held")})
	testkit.Receive(t, "the task runs", w.began)
	b.Signal(syscall.SIGTERM)
	testkit.Eventually(t, "the balancer that stops is found out", p.shows("balancer1", "DOWN"))
	close(w.letGo)
	if r := testkit.Receive(t, "the outcome", held); r.err != nil || string(r.out.Result) != "held" {
		t.Errorf("%q, %v", r.out.Result, r.err)
	}
	b.Exit()
}
