//go:build unix

package compat

import (
	"strings"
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

// beforeBalancing is 0.10.0, the last release without the settings balance and max-wait.
const beforeBalancing = "1a9d0422"

func balancedLimits(maxRunning int32) *pb.FunctionLimits {
	return &pb.FunctionLimits{
		MaxRunning: maxRunning, DefaultMaxAttempts: 5,
		Balance: pb.Balance_BALANCE_BY_KEY, MaxWait: durationpb.New(6 * time.Second),
	}
}

func (b *balancer) setLimits(function string, l *pb.FunctionLimits) error {
	_, err := b.admin().SetFunctionLimits(b.t.Context(), &pb.SetFunctionLimitsRequest{Function: function, Limits: l})
	return err
}

func (b *balancer) wantLimits(function string, want *pb.FunctionLimits) {
	b.t.Helper()
	got := must(b.admin().GetFunctionLimits(b.t.Context(), &pb.GetFunctionLimitsRequest{Function: function}))(b.t)
	if !proto.Equal(got.GetLimits(), want) {
		b.t.Errorf("%s has the limits %v, want %v", function, got.GetLimits(), want)
	}
}

func (p programs) runLimits(at *balancer, args ...string) (output string, err error) {
	args = append([]string{"functions", "limits", "--balancer", at.address}, args...)
	out, err := p.command("client", args...).CombinedOutput()
	return string(out), err
}

func TestRollback_BalanceAndMaxWait_AreIgnoredAndDroppedByTheNextSet(t *testing.T) {
	t.Parallel()
	for name, newStore := range map[string]func(*testing.T, string) string{"file": fileIn, "postgres": emptyDatabase} {
		t.Run(name, func(t *testing.T) {
			release := released(t, beforeBalancing)
			flags := []string{"--http", "", "--store", newStore(t, t.TempDir()), "--node", "a"}
			b := today(t).startBalancer(t, anyPort, flags...)
			check(t, b.setLimits("untouched", balancedLimits(3)))
			check(t, b.setLimits("changed", balancedLimits(3)))
			stop(t, b.Process)

			b = release.startBalancer(t, anyPort, flags...)
			b.wantLimits("untouched", &pb.FunctionLimits{MaxRunning: 3, DefaultMaxAttempts: 5})
			must(release.runLimits(b, "changed", "--max-running", "4"))(t)
			for _, flag := range []string{"--balance=least-busy", "--max-wait=6s"} {
				out, err := today(t).runLimits(b, "untouched", flag)
				if err == nil || !strings.Contains(out, "balance or max-wait") {
					t.Errorf("%s at the older balancer: %v: %s", flag, err, out)
				}
			}
			must(today(t).runLimits(b, "other", "--max-running", "1", "--balance", "round-robin"))(t)
			stop(t, b.Process)

			b = today(t).startBalancer(t, anyPort, flags...)
			b.wantLimits("untouched", balancedLimits(3))
			b.wantLimits("changed", &pb.FunctionLimits{MaxRunning: 4, DefaultMaxAttempts: 5})
		})
	}
}

func TestOlderClient_SetsAnotherLimit_KeepsBalanceAndMaxWait(t *testing.T) {
	t.Parallel()
	release := released(t, beforeBalancing)
	b := today(t).startBalancer(t, anyPort, "--http", "", "--store", "memory:")
	check(t, b.setLimits("f", balancedLimits(3)))
	must(release.runLimits(b, "f", "--max-running", "4"))(t)
	b.wantLimits("f", balancedLimits(4))
}

func TestSharedStore_BalancerWithoutBalancing_MakesTheOthersRefuseIt(t *testing.T) {
	t.Parallel()
	release, url := released(t, beforeBalancing), servers.SharedPostgres(t).Database(t)
	flags := []string{"--http", "", "--store", url, "--node"}
	old := release.startBalancer(t, anyPort, append(flags, "old")...)
	next := today(t).startBalancer(t, anyPort, append(flags, "next")...)
	testkit.Eventually(t, "the newer balancer refuses the settings", func() bool {
		return status.Code(next.setLimits("f", balancedLimits(3))) == codes.Unimplemented
	})
	stop(t, old.Process)
	testkit.Eventually(t, "it takes them when it is alone", func() bool {
		return next.setLimits("f", balancedLimits(3)) == nil
	})
}
