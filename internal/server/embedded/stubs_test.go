//go:build unix

package embedded_test

import (
	"context"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/emptypb"

	"reparto"
	"reparto/client"
	"reparto/internal/test/testkit"
	"reparto/repartotest"
	"reparto/worker"
)

// sharesStream reports whether the calls of c.Conn may take the stream. Only then does Conn refuse a call option.
func sharesStream(ctx context.Context, c *client.Client) bool {
	err := c.Conn().Invoke(ctx, "/test.A/Do", &emptypb.Empty{}, &emptypb.Empty{}, grpc.CallContentSubtype("proto"))
	return err != nil && strings.Contains(err.Error(), "can't honour")
}

func TestConn_ConnectionsAndOptionsOfReparto_ShareTheStream(t *testing.T) {
	must := func(c *client.Client, err error) *client.Client {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		return c
	}
	embedded, err := reparto.Start(t.Context(), reparto.Options{Store: "memory:"})
	if err != nil {
		t.Fatal(err)
	}
	defer embedded.Close()
	forTests := repartotest.Start(t)
	address := forTests.Address()
	t.Setenv("REPARTO_BALANCER", address)
	t.Setenv("REPARTO_TOKEN", "a-token")
	for name, c := range map[string]*client.Client{
		"embedded":            embedded.Client(),
		"embedded connection": must(client.New(embedded.Conn()), nil),
		"repartotest":         forTests.Client(),
		"Dial":                must(client.Dial(address, client.WithToken("a-token"))),
		"Connect":             must(client.Connect("")),
		"DialOptions":         must(client.Dial(address, client.WithDialOptions(worker.DialOptions(nil)...))),
	} {
		if !sharesStream(t.Context(), c) {
			t.Errorf("%s: the calls are plain ones", name)
		}
	}
	if sharesStream(t.Context(), forTests.Client(client.WithDialOptions(grpc.WithUserAgent("shop")))) {
		t.Error("the calls share the stream, although the program has added an option")
	}
}

func TestConn_ClientOfAHandler_SharesTheStreamOfAnOwnConnection(t *testing.T) {
	b := repartotest.Start(t)
	handlers := worker.Handlers{"probe": func(ctx context.Context, _ worker.Task) ([]byte, error) {
		if !sharesStream(ctx, client.FromContext(ctx)) {
			return []byte("plain"), nil
		}
		return []byte("shared"), nil
	}}
	address := b.Address()
	testkit.Background(t, func(ctx context.Context) error { return worker.Serve(ctx, address, handlers) })
	out, err := b.Client().Run(t.Context(), client.DurableTask{Function: "probe"})
	if err != nil || string(out.Result) != "shared" {
		t.Errorf("got %q and %v, want shared", out.Result, err)
	}
}
