package worker_test

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"testing"

	"reparto/client"
	"reparto/internal/engine/dispatch"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/grpconly"
	"reparto/worker"
)

// twoAddresses resolves every name to 127.0.0.1 and 127.0.0.2.
type twoAddresses struct{}

func (twoAddresses) LookupNetIP(context.Context, string, string) ([]netip.Addr, error) {
	return []netip.Addr{netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("127.0.0.2")}, nil
}

func TestRunAll_TwoAddresses_ServesBothUnderOneID(t *testing.T) {
	testkit.Loopback(t, "127.0.0.2")
	one := grpconly.Start(t, "127.0.0.1:0", dispatch.Options{})
	_, port, _ := net.SplitHostPort(one.Address)
	two := grpconly.Start(t, "127.0.0.2:"+port, dispatch.Options{})
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() {
		h := worker.Handlers{"f": func(context.Context, worker.Task) ([]byte, error) { return nil, nil }}
		ended <- worker.RunAll(ctx, worker.Balancers{Target: "balancers.test:" + port, Resolver: twoAddresses{}}, h, worker.Options{})
	}()
	var ids []string
	for _, address := range []string{one.Address, two.Address} {
		c, err := client.Dial(address)
		if err != nil {
			t.Fatal(err)
		}
		out, err := c.Submit(ctx, client.Task{Function: "f", Timeout: testkit.Patience})
		if _ = c.Close(); err != nil {
			t.Fatal(err)
		}
		ids = append(ids, out.WorkerID)
	}
	stop()
	if err := testkit.Receive(t, "the end of RunAll", ended); err != nil || ids[0] != ids[1] {
		t.Errorf("it worked as %v, and returned %v", ids, err)
	}
}

func TestRunAll_Socket_IsRefused(t *testing.T) {
	h := worker.Handlers{"f": func(context.Context, worker.Task) ([]byte, error) { return nil, nil }}
	if err := worker.RunAll(t.Context(), worker.Balancers{Target: "unix:/run/reparto.sock"}, h, worker.Options{}); err == nil || !strings.Contains(err.Error(), "HOST:PORT") {
		t.Errorf("got %v", err)
	}
}
