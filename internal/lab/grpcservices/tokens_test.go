package grpcservices

import (
	"context"
	"fmt"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"

	"reparto/internal/server"
)

func showTokens(ctx context.Context, _ string) (string, error) {
	md, _ := metadata.FromIncomingContext(ctx)
	return fmt.Sprint(md["authorization"], md["reparto-authorization"], md["reparto-principal"]), nil
}

func TestCall_Authorization_ReachesTheServiceUnlessItHasOurToken(t *testing.T) {
	const theirs, ours = "authorization", "reparto-authorization"
	open, closed := startOpen(t, server.Options{}), start(t, server.Options{})
	open.serve(showTokens)
	closed.serve(showTokens)
	with := func(pairs ...string) context.Context {
		return metadata.NewOutgoingContext(closed.ctx, metadata.Pairs(pairs...))
	}

	open.want(open.call(with(theirs, "Bearer a.b.c"), do, ""), "[Bearer a.b.c] [] []")
	closed.want(closed.call(with(theirs, "Bearer shop"), do, ""), "[] [] [shop]")
	closed.want(closed.call(with(theirs, "Bearer a.b.c", ours, "Bearer shop"), do, ""), "[Bearer a.b.c] [] [shop]")
	closed.wantError(closed.call(with(theirs, "Bearer shop", ours, ""), do, "").err, codes.Unauthenticated, "NO_CREDENTIALS")
}
