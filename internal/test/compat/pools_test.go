//go:build unix

package compat

import (
	"regexp"
	"slices"
	"testing"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// beforePools is 0.10.0, the last release without GetPool and ListPoolProblems.
const beforePools = "1a9d0422"

// wantOutput runs a command, which must succeed and print something that matches the pattern.
func (p programs) wantOutput(at *balancer, pattern string, args ...string) {
	at.t.Helper()
	out, err := p.command("client", slices.Insert(args, 1, "--balancer", at.address)...).CombinedOutput()
	if err != nil || !regexp.MustCompile(pattern).Match(out) {
		at.t.Errorf("client %v: %v, want %s in\n%s", args, err, pattern, out)
	}
}

func TestSharedStore_BalancerWithoutPools_IsNamedAsOutdated(t *testing.T) {
	t.Parallel()
	release, url := released(t, beforePools), servers.SharedPostgres(t).Database(t)
	flags := []string{"--http", "", "--store", url, "--node"}
	old := release.startBalancer(t, anyPort, append(flags, "old")...)
	next := today(t).startBalancer(t, anyPort, append(flags, "next")...)
	for id, b := range map[string]*balancer{"at-old": old, "at-next": next} {
		release.start(t, "worker", "--balancer", b.address, "--id", id)
		release.wantOutput(b, `^x\n$`, "submit", "echo", "x")
	}

	namesOld := func(c *pb.Coverage) bool {
		return slices.Equal(c.GetOutdatedNodes(), []string{"old"}) && slices.Equal(c.GetNodes(), []string{"next"})
	}
	testkit.Eventually(t, "the coverage of the problems names the older balancer", func() bool {
		return namesOld(must(next.admin().ListPoolProblems(t.Context(), &pb.ListPoolProblemsRequest{Cluster: true}))(t).GetCoverage())
	})
	pool := must(next.admin().GetPool(t.Context(), &pb.GetPoolRequest{Function: "echo", Cluster: true}))(t)
	if !namesOld(pool.GetCoverage()) || len(pool.GetWorkers()) != 1 || pool.GetWorkers()[0].GetNode() != "next" {
		t.Errorf("the pool is %v", pool)
	}

	today(t).wantOutput(next, `(?m)^skip +pools +not checked at old`, "doctor", "--largest", "-1")
	today(t).wantOutput(old, `(?m)^skip +pools +the balancer is too old`, "doctor", "--largest", "-1")
	today(t).wantOutput(next, `(?m)^at-next +next .* echo +100% +0 .*\nat-old +old .* - +- +- +- +-$`, "workers", "--cluster")
	// Each version reads the other's answers, which now have further fields.
	for _, b := range []*balancer{old, next} {
		testkit.Eventually(t, "the calls of both balancers are added up", func() bool {
			all := must(b.admin().ListFunctions(t.Context(), &pb.ListFunctionsRequest{Cluster: true}))(t).GetFunctions()
			return slices.ContainsFunc(all, func(f *pb.Function) bool { return f.GetName() == "echo" && f.GetSucceeded() == 2 })
		})
		release.wantOutput(b, `(?m)^at-next +next .*\nat-old +old `, "workers", "--cluster")
	}
}
