package doctor

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"reparto/internal/api"
	"reparto/internal/api/auth"
	"reparto/internal/engine/dispatch"
)

// guarded serves a balancer with a single principal, shop, and returns the principal's
// token.
func guarded(t *testing.T, rights string) (b *balancer, token string) {
	t.Helper()
	token, hash := auth.NewToken()
	file := filepath.Join(t.TempDir(), "auth.yaml")
	text := fmt.Sprintf("principals:\n  - {name: shop, tokens: [%s], %s}\n", hash, rights)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	who, err := auth.Open(file, auth.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return serve(t, listenTCP(t), api.Options{Directory: who}, dispatch.Options{}), token
}

// bearer sends a token with each call.
type bearer string

func (b bearer) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"authorization": "Bearer " + string(b)}, nil
}
func (bearer) RequireTransportSecurity() bool { return false }

// withToken returns o for a caller that sends the token.
func withToken(b *balancer, token string, o Options) Options {
	dial := b.options(o).Dial
	o.Dial = func(more ...grpc.DialOption) (*grpc.ClientConn, error) {
		return dial(append(more, grpc.WithPerRPCCredentials(bearer(token)))...)
	}
	return o
}

func TestRights_EachPrincipal_AreListed(t *testing.T) {
	for rights, said := range map[string]string{
		`submit: ["*"]`:                   "principal shop: may submit, ask about tasks; may not work, administer",
		`work: [sum]`:                     "principal shop: may work; may not submit, ask about tasks, administer",
		`administer: true`:                "principal shop: may ask about tasks, administer; may not submit, work",
		`submit: [sum], administer: true`: "principal shop: may submit, ask about tasks, administer; may not work",
	} {
		b, token := guarded(t, rights)
		r := b.examine(t, withToken(b, token, Options{Largest: 100000}))
		r.want(t, "rights", OK, said)
		r.want(t, "balancer", OK, "messages up to 16 MiB")
		r.want(t, "message", OK, "98 KiB pass") // also for a caller that may not submit
		if r.Failed() {
			t.Errorf("%s: something failed: %+v", rights, r.Findings)
		}
	}
}

func TestRights_UnknownToken_IsReported(t *testing.T) {
	b, _ := guarded(t, `submit: [sum]`)
	r := b.examine(t, Options{Idle: 1})
	r.want(t, "balancer", OK, "may not see its version")
	r.want(t, "rights", Fail, "--token-file")
	r.want(t, "stream", Skip, "may not submit")
	r.want(t, "message", Skip, "may not see")
	r.want(t, "clock", Skip, "did not send")
	if !r.Reached || !r.Failed() {
		t.Errorf("reached %v, failed %v", r.Reached, r.Failed())
	}
	r = b.examine(t, withToken(b, "rpt_wrong", Options{}))
	r.want(t, "rights", Fail, "docs/operate/auth.md")
}

func TestServer_OtherGRPCServer_IsReported(t *testing.T) {
	s := grpc.NewServer()
	healthpb.RegisterHealthServer(s, health.NewServer())
	b := &balancer{lis: listenTCP(t)}
	b.address = b.lis.Addr().String()
	var serving sync.WaitGroup
	serving.Go(func() { _ = s.Serve(b.lis) })
	defer serving.Wait()
	defer s.Stop()
	b.dial = dialer(b.lis)
	b.way = func(ctx context.Context, _, _ string) (net.Conn, error) { return b.dial(ctx) }
	r := b.examine(t, Options{})
	r.want(t, "balancer", Fail, "is no Reparto balancer")
	if !r.Reached {
		t.Error("it was reached")
	}
}

func TestServer_StoreFails_IsReported(t *testing.T) {
	b := serve(t, listenTCP(t), api.Options{}, dispatch.Options{})
	b.s.StoreHealth(false)
	r := b.examine(t, Options{Largest: -1})
	r.want(t, "health", Warn, "nothing can be enqueued", "store")
}
