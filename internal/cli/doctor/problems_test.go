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

func TestProblemFindings_ManyProblems_NameEightOfEachKind(t *testing.T) {
	resp := &pb.ListProblemsResponse{Unchecked: []*pb.UncheckedArea{{Area: "queues"}, {Area: "tasks", Error: "no disk"}}}
	for i := range 11 {
		resp.Problems = append(resp.Problems, &pb.Problem{Kind: "overloaded", Area: "pools", Problem: fmt.Sprint(i)})
	}
	resp.Problems = append(resp.Problems, &pb.Problem{Kind: "of_a_later_release", Area: "new", Problem: "odd"})
	var said []string
	for _, f := range problemFindings(resp, nil)[7:] {
		said = append(said, fmt.Sprint(f.Status, " ", f.Check, " ", f.Said))
	}
	want := []string{
		"warn pools 7", "warn pools 3 further problems of the kind overloaded", "warn new odd",
		"skip queues there are too many to check all, so there may be further problems", "skip tasks not checked: no disk",
	}
	if !slices.Equal(said, want) {
		t.Errorf("got %q, want %q", said, want)
	}
}

func TestProblemFindings_BalancersWereNotAsked_DoNotSayOK(t *testing.T) {
	all := problemFindings(&pb.ListProblemsResponse{Coverage: &pb.Coverage{
		Nodes: []string{"a"}, SilentNodes: []string{"b"}, OutdatedNodes: []string{"c"}, LinkedNodes: []string{"d"},
	}}, nil)
	found{&Report{Findings: all}}.want(t, "pools", Skip, "not checked at b, c, d")
}

func TestDropShown_HealthCheckHasFailed_KeepsTheProblemsOfOtherBalancers(t *testing.T) {
	resp := &pb.ListProblemsResponse{Coverage: &pb.Coverage{Node: "a"}, Problems: []*pb.Problem{
		{Kind: "store_fails", Node: "a"}, {Kind: "store_fails", Node: "b"}, {Kind: "starved", Node: "a"},
	}}
	if dropShown(resp, []Finding{{Check: "health", Status: OK}}); len(resp.Problems) != 3 {
		t.Errorf("after a good check: %v", resp.Problems)
	}
	if dropShown(resp, []Finding{{Check: "health", Status: Warn}}); len(resp.Problems) != 2 || resp.Problems[0].Node != "b" {
		t.Errorf("after a bad check: %v", resp.Problems)
	}
}
