//go:build unix

package compat

import (
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// TestSharedStore_BalancerWithoutKeyOrder_KeepsItAndExchangesMail starts 0.2.0, which has no
// key orders, on a database that has one.
func TestSharedStore_BalancerWithoutKeyOrder_KeepsItAndExchangesMail(t *testing.T) {
	testkit.BeforeRelease(t)
	t.Parallel()
	release, url := released(t, "2fe0fd13"), servers.SharedPostgres(t).Database(t)
	// With this lease, mail that does not wake its receiver waits for longer than a call does.
	flags := []string{"--http", "", "--store", url, "--lease", "30s", "--node"}
	next := today(t).startBalancer(t, anyPort, append(flags, "next")...)
	set := func(b *balancer, function string, l *pb.FunctionLimits) error {
		_, err := b.admin().SetFunctionLimits(t.Context(), &pb.SetFunctionLimitsRequest{Function: function, Limits: l})
		return err
	}
	check(t, set(next, "f", &pb.FunctionLimits{MaxRunning: 5, KeyOrder: pb.KeyOrder_KEY_ORDER_STRICT}))

	old := release.startBalancer(t, anyPort, append(flags, "old")...)
	old.WaitLine(`level=ERROR.*those of a newer balancer.*function="f \(scope, order`)
	next.WaitLine("an older balancer shares the store")
	if err := set(next, "g", &pb.FunctionLimits{Scope: pb.Scope_SCOPE_CLUSTER}); status.Code(err) != codes.Unimplemented {
		t.Errorf("a scope beside the older balancer: %v", err)
	}
	check(t, set(old, "f", &pb.FunctionLimits{MaxRunning: 7}))
	testkit.Eventually(t, "the new limit applies beside the order", func() bool {
		got := must(next.admin().GetFunctionLimits(t.Context(), &pb.GetFunctionLimitsRequest{Function: "f"}))(t)
		return proto.Equal(got.GetLimits(), &pb.FunctionLimits{MaxRunning: 7, KeyOrder: pb.KeyOrder_KEY_ORDER_STRICT})
	})

	for _, way := range [][2]*balancer{{old, next}, {next, old}} {
		held := must(way[0].tasks().Enqueue(t.Context(), &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{{Function: "g", Delay: durationpb.New(time.Hour)}}}))(t)
		must(way[1].tasks().CancelTask(t.Context(), &pb.CancelTaskRequest{TaskId: held.GetResults()[0].GetTaskId()}))(t)
	}
}
