package addresses

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"
)

// site is a name server, and the balancers that it may name.
type site struct {
	mu        sync.Mutex
	listed    []string
	listeners map[string]*bufconn.Listener
	served    map[string]chan error // a value ends the Run of this address
	result    chan error
}

func (s *site) LookupNetIP(context.Context, string, string) (ips []netip.Addr, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.listed == nil {
		return nil, errors.New("no such host")
	}
	for _, ip := range s.listed {
		ips = append(ips, netip.MustParseAddr(ip))
	}
	return ips, nil
}

func (s *site) connect(ctx context.Context, address string) (net.Conn, error) {
	s.mu.Lock()
	l := s.listeners[address]
	s.mu.Unlock()
	if l == nil {
		return nil, errors.New("refused")
	}
	return l.DialContext(ctx)
}

func (s *site) run(ctx context.Context, conn *grpc.ClientConn, at func() string) (err error) {
	address := at()
	end := make(chan error)
	s.mu.Lock()
	s.served[address] = end
	s.mu.Unlock()
	conn.Connect()
	select {
	case <-ctx.Done():
	case err = <-end:
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.served, address)
	return err
}

func start(t *testing.T) *site {
	s := &site{listeners: map[string]*bufconn.Listener{}, served: map[string]chan error{}, result: make(chan error, 1)}
	name, err := Parse("balancers.example:1")
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		s.result <- name.Serve(t.Context(), Options{Resolver: s, Run: s.run, Log: slog.New(slog.DiscardHandler), Dial: func(only ...grpc.DialOption) (*grpc.ClientConn, error) {
			return grpc.NewClient("balancers.example:1", append(only, grpc.WithNoProxy(), grpc.WithContextDialer(s.connect), grpc.WithTransportCredentials(insecure.NewCredentials()))...)
		}})
	}()
	return s
}

func (s *site) balancer(t *testing.T, address string) *grpc.Server {
	s.mu.Lock()
	defer s.mu.Unlock()
	server, l := grpc.NewServer(), bufconn.Listen(1<<16)
	s.listeners[address] = l
	go func() { _ = server.Serve(l) }()
	t.Cleanup(server.Stop)
	return server
}

// list sets the addresses of the name, and checks which are served after the next lookup.
func (s *site) list(t *testing.T, want string, ips ...string) {
	t.Helper()
	s.mu.Lock()
	s.listed = ips
	s.mu.Unlock()
	time.Sleep(Interval)
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	if got := strings.Join(slices.Sorted(maps.Keys(s.served)), " "); got != want {
		t.Errorf("with %v, it serves %q, want %q", ips, got, want)
	}
}

func TestServe_NameChanges_FollowsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t)
		first := s.balancer(t, "127.0.0.1:1")
		s.list(t, "") // the name does not exist yet
		s.list(t, "127.0.0.1:1 127.0.0.2:1", "::1", "::ffff:127.0.0.1", "127.0.0.2", "127.0.0.2")
		s.list(t, "127.0.0.1:1 127.0.0.2:1")              // the lookup fails
		s.list(t, "127.0.0.1:1 127.0.0.3:1", "127.0.0.3") // the first is still connected
		first.Stop()
		s.list(t, "127.0.0.3:1", "127.0.0.3")
		s.list(t, "[::1]:1", "::1")
		s.list(t, "127.0.0.1:1", "127.0.0.1")
	})
}

func TestServe_OneRunReturns_EndsAll(t *testing.T) {
	for _, want := range []error{nil, errors.New("refused for good")} {
		synctest.Test(t, func(t *testing.T) {
			s := start(t)
			s.list(t, "127.0.0.1:1 127.0.0.2:1", "127.0.0.1", "127.0.0.2")
			s.served["127.0.0.2:1"] <- want
			if err := <-s.result; !errors.Is(err, want) || len(s.served) > 0 {
				t.Errorf("got %v, want %v; still served: %v", err, want, s.served)
			}
		})
	}
}

func TestParse_OtherTargets_AreRefused(t *testing.T) {
	for _, target := range []string{"", "host", ":9090", "host:http", "host:65536", "unix:/run/reparto.sock", "unix:1", "dns:///host:9090"} {
		if _, err := Parse(target); err == nil {
			t.Errorf("%q is accepted", target)
		}
	}
}
