package grpcservices

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"reparto/client"
	"reparto/internal/test/testkit"
)

type tenantKey struct{}

func tenantOf(ctx context.Context) string {
	if tenant, found := ctx.Value(tenantKey{}).(string); found {
		return tenant
	}
	return "system"
}

// tenantCredentials name the tenant of each call's context.
type tenantCredentials struct{ connMetadata }

func (tenantCredentials) GetRequestMetadata(ctx context.Context, _ ...string) (map[string]string, error) {
	return map[string]string{"x-tenant": tenantOf(ctx)}, nil
}

func addTenant(
	ctx context.Context, name string, in, out any, cc *grpc.ClientConn, next grpc.UnaryInvoker, o ...grpc.CallOption,
) error {
	return next(metadata.AppendToOutgoingContext(ctx, "x-tenant", tenantOf(ctx)), name, in, out, cc, o...)
}

func TestConn_ProgramSuppliesTheConnection_EachCallHasItsOwnTenant(t *testing.T) {
	cases := map[string]func(*balancer){}
	for how, option := range map[string]grpc.DialOption{
		"an interceptor": grpc.WithUnaryInterceptor(addTenant),
		"credentials":    grpc.WithPerRPCCredentials(tenantCredentials{}),
	} {
		options := []grpc.DialOption{option, grpc.WithPerRPCCredentials(tokenOf("shop"))}
		cases["New with "+how] = func(b *balancer) {
			var log testkit.Output
			conn := dial(b, b.Addr().String(), options...)
			wantOwnTenants(b, client.New(conn, client.WithLog(log.Logger(slog.LevelWarn))), &log)
		}
		cases["Dial with "+how] = func(b *balancer) {
			var log testkit.Output
			c, err := client.Dial(
				b.Addr().String(), client.WithDialOptions(options...), client.WithLog(log.Logger(slog.LevelWarn)))
			if err != nil {
				b.Fatal(err)
			}
			wantOwnTenants(b, c, &log)
		}
	}
	each(t, cases)
}

func wantOwnTenants(b *balancer, c *client.Client, log *testkit.Output) {
	defer c.Close()
	b.serve(mirror)
	if _, err := c.Submit(b.Context(), client.Task{Function: "no such function"}); err == nil { // it opens the stream
		b.Fatal("the balancer has run a task with an invalid name")
	}
	ctx := b.use(&sdk{Client: c})
	for i := range 10 {
		tenant := fmt.Sprint("tenant-", i)
		answer := b.call(context.WithValue(ctx, tenantKey{}, tenant), do, "")
		b.want(answer, fmt.Sprintf("map[reparto-principal:[shop] x-tenant:[%s]]", tenant))
	}
	if n := strings.Count(log.String(), "WithStubsOnStream"); n != 1 {
		b.Errorf("the log names the option %d times, want once:\n%s", n, log)
	}
}
