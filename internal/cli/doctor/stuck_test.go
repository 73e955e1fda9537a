package doctor

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"google.golang.org/grpc"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
)

func TestStuckWorkers_OnTwoPages_AreNamedAndCounted(t *testing.T) {
	b := serve(t, listenTCP(t), api.Options{}, dispatch.Options{})
	isStuck := func(f Finding) bool { return f.Check == "stuck-workers" }
	if r := b.examine(t, Options{Largest: -1}); slices.ContainsFunc(r.Findings, isStuck) {
		t.Errorf("without workers: %+v", r.Findings)
	}
	withWorkers := func(
		ctx context.Context, method string, req, resp any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, o ...grpc.CallOption,
	) error {
		asked, isListing := req.(*pb.ListWorkersRequest)
		page, _ := resp.(*pb.ListWorkersResponse)
		if !isListing {
			return invoke(ctx, method, req, resp, conn, o...)
		}
		for i := range int32(4) {
			page.Workers = append(page.Workers, &pb.Worker{WorkerId: fmt.Sprint(asked.GetPageToken(), "w", i), Slots: 4, StuckSlots: i})
		}
		if asked.GetPageToken() == "" {
			page.NextPageToken = "b-"
		}
		return nil
	}
	dial := b.options(Options{}).Dial
	r := b.examine(t, Options{Largest: -1, Dial: func(more ...grpc.DialOption) (*grpc.ClientConn, error) {
		return dial(append(more, grpc.WithChainUnaryInterceptor(withWorkers))...)
	}})
	r.want(t, "stuck-workers", Warn, "1 of 4 at w1, 2 of 4 at w2, 3 of 4 at w3, 1 of 4 at b-w1, 2 of 4 at b-w2, and some at 1 further")
}
