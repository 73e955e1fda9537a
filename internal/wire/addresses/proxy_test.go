package addresses

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"reparto/internal/test/testkit"
)

// A proxy that gets the name chooses the address itself, and may give all connections to one balancer.
func TestServe_NameIsBehindAProxy_EachConnectionKeepsItsAddress(t *testing.T) {
	testkit.Loopback(t, "127.0.0.2")
	t.Setenv("HTTPS_PROXY", "http://"+testkit.FreePort(t))
	proxy, _ := http.ProxyFromEnvironment(&http.Request{URL: &url.URL{Scheme: "https", Host: "balancers.example"}})
	if proxy == nil {
		t.Fatal("an earlier test has made Go read HTTPS_PROXY, which it does only once: give that test grpc.WithNoProxy")
	}
	_, port, _ := net.SplitHostPort(testkit.FreePort(t))
	ips := []string{"127.0.0.1", "127.0.0.2"} // Go reaches loopback without the proxy
	reached := make(chan struct{}, len(ips))
	for _, ip := range ips {
		reportFirstConnection(t, net.JoinHostPort(ip, port), reached)
	}

	target := "balancers.example:" + port
	name, err := Parse(target)
	if err != nil {
		t.Fatal(err)
	}
	s := &site{listed: ips, served: map[string]chan error{}}
	dial := func(only ...grpc.DialOption) (*grpc.ClientConn, error) {
		return grpc.NewClient(target, append(only, grpc.WithTransportCredentials(insecure.NewCredentials()))...)
	}
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = name.Serve(ctx, Options{Resolver: s, Run: s.run, Dial: dial, Log: slog.New(slog.DiscardHandler)}) // until stop
	}()
	defer func() { stop(); <-ended }()
	for range ips {
		testkit.Receive(t, "each address gets a connection", reached)
	}
}

func reportFirstConnection(t *testing.T, address string, reached chan<- struct{}) {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		if conn, err := listener.Accept(); err == nil {
			_ = conn.Close()
			reached <- struct{}{}
		}
	}()
	t.Cleanup(func() { _ = listener.Close(); <-done })
}
