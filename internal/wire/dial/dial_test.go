package dial

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"reparto/internal/test/testkit"
)

// A name server that does not answer must not delay a connection to localhost.
func TestOptions_Localhost_AsksNoNameServer(t *testing.T) {
	testkit.Unix(t, "a hosts file that lists localhost")
	var asked, dialed atomic.Bool
	resolver := net.DefaultResolver
	defer func() { net.DefaultResolver = resolver }()
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		asked.Store(true)
		return nil, errors.New("no name server")
	}}
	dialer := grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) {
		dialed.Store(true)
		return nil, errors.New("no balancer")
	})
	conn, err := grpc.NewClient("localhost:9090", append(Options(insecure.NewCredentials()), dialer)...)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.Connect()
	testkit.Eventually(t, "the address is dialed", dialed.Load)
	if asked.Load() {
		t.Error("a name server was asked")
	}
}
