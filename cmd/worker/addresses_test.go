package main

import (
	"context"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"

	"reparto/internal/cli"
	"reparto/internal/test/testkit"
)

// twoAddresses resolves every name to 127.0.0.1 and 127.0.0.2.
type twoAddresses struct{}

func (twoAddresses) LookupNetIP(context.Context, string, string) ([]netip.Addr, error) {
	return []netip.Addr{netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("127.0.0.2")}, nil
}

func TestWorker_AllAddresses_ServesEach(t *testing.T) {
	testkit.Loopback(t, "127.0.0.2")
	one := startBalancer(t, "127.0.0.1:0")
	_, port, _ := net.SplitHostPort(one.address)
	two := startBalancer(t, "127.0.0.2:"+port)
	command, f := newFlags()
	f.resolver = twoAddresses{}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	code := make(chan int, 1)
	go func() {
		code <- cli.Run(ctx, command, []string{"-b", "grpc://balancers.test:" + port, "--all-addresses"}, strings.NewReader(""), io.Discard, io.Discard)
	}()
	for _, b := range []*balancer{one, two} {
		if got := b.submit(t, "sum", "1,2"); string(got.GetResult()) != "3" {
			t.Errorf("balancer %s: %v", b.address, got)
		}
	}
	stop()
	if got := testkit.Receive(t, "the exit code", code); got != cli.OK {
		t.Errorf("it ended with %d", got)
	}
}

func TestWorker_AllAddressesOfASocket_IsWrongUsage(t *testing.T) {
	var stderr strings.Builder
	code := run(t.Context(), []string{"-b", "unix:" + t.TempDir() + "/s", "--all-addresses"}, strings.NewReader(""), io.Discard, &stderr)
	if code != cli.Usage || !strings.Contains(stderr.String(), "give HOST:PORT") {
		t.Errorf("it ended with %d: %s", code, &stderr)
	}
}
