package doctor

import (
	"fmt"
	"slices"
	"testing"

	pb "reparto/gen/reparto/v1"
)

func TestPools_Rights_DecideBetweenOKAndSkip(t *testing.T) {
	for rights, want := range map[string]Finding{
		`observe: true`:    {Status: OK, Said: "no worker is failing"},
		`administer: true`: {Status: OK, Said: "no worker is failing"},
		`submit: ["*"]`:    {Status: Skip, Said: "may observe"},
	} {
		b, token := guarded(t, rights)
		b.examine(t, withToken(b, token, Options{Largest: -1})).want(t, "pools", want.Status, want.Said)
	}
}

func TestPoolFindings_ManyProblems_NameFiveOfEachKind(t *testing.T) {
	resp := &pb.ListPoolProblemsResponse{}
	for i := range 8 {
		resp.Problems = append(resp.Problems, &pb.PoolProblem{Kind: "overloaded", Function: fmt.Sprint("f", i), Problem: "late"})
	}
	resp.Problems = append(resp.Problems, &pb.PoolProblem{Kind: "timeouts", Function: "g", Problem: "slow"})
	for truncated, last := range map[bool]string{
		false: "3 further problems of these kinds", true: "over 3 further problems of these kinds",
	} {
		resp.Truncated = truncated
		var said []string
		for _, f := range poolFindings(resp) {
			said = append(said, f.Said)
		}
		if want := []string{"f0: late", "f1: late", "f2: late", "f3: late", "f4: late", "g: slow", last}; !slices.Equal(said, want) {
			t.Errorf("got %q, want %q", said, want)
		}
	}
}

func TestPoolFindings_BalancersWereNotAsked_DoNotSayOK(t *testing.T) {
	all := poolFindings(&pb.ListPoolProblemsResponse{Coverage: &pb.Coverage{
		Nodes: []string{"a"}, SilentNodes: []string{"b"}, OutdatedNodes: []string{"c"}, LinkedNodes: []string{"d"},
	}})
	found{&Report{Findings: all}}.want(t, "pools", Skip, "not checked at b, c, d")
}
