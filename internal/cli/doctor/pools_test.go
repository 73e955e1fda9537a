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

func TestPools_BalancerLacksTheMethod_IsSkipped(t *testing.T) {
	b := serve(t, listenTCP(t), api.Options{}, dispatch.Options{})
	misname := func(
		ctx context.Context, method string, req, resp any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, o ...grpc.CallOption,
	) error {
		if method == pb.AdminService_ListPoolProblems_FullMethodName {
			method += "OfALaterVersion"
		}
		return invoke(ctx, method, req, resp, conn, o...)
	}
	dial := b.options(Options{}).Dial
	r := b.examine(t, Options{Largest: -1, Dial: func(more ...grpc.DialOption) (*grpc.ClientConn, error) {
		return dial(append(more, grpc.WithChainUnaryInterceptor(misname))...)
	}})
	r.want(t, "pools", Skip, "too old")
	if r.Failed() {
		t.Errorf("something has failed: %+v", r.Findings)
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
