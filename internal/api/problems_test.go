package api

import (
	"slices"
	"testing"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/engine/problem"
)

func TestMergeProblems_SharedKind_ListsEachSubjectOnce(t *testing.T) {
	lost := func(node string, workers ...string) answer[*pb.ListProblemsResponse] {
		resp := &pb.ListProblemsResponse{}
		for _, id := range workers {
			resp.Problems = append(resp.Problems, &pb.Problem{Kind: string(problem.WorkerLost), Subject: id})
		}
		return answer[*pb.ListProblemsResponse]{node: node, resp: resp}
	}
	var got []string
	for _, p := range mergeProblems([]answer[*pb.ListProblemsResponse]{lost("a", "w1", "w2"), lost("b", "w2", "w3")}, true).GetProblems() {
		got = append(got, p.GetSubject())
	}
	if want := []string{"w1", "w2", "w3"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
