package doctor

import (
	"testing"

	pb "reparto/gen/reparto/v1"
)

func TestJournals_MoreThanDeploysLeave_Warns(t *testing.T) {
	node := func(name string, journals int) *pb.Node {
		return &pb.Node{Name: name, Journals: make([]*pb.Journal, journals)}
	}
	for _, c := range []struct {
		nodes []*pb.Node
		warns bool
	}{
		{[]*pb.Node{node("a", 24)}, false},
		{[]*pb.Node{node("a", 25)}, true},
		{[]*pb.Node{node("a", 24), node("", 1)}, true},
		{[]*pb.Node{node("a", 24), node("b", 4)}, false},
	} {
		var found []Finding
		e := &examination{notify: func(f Finding) { found = append(found, f) }}
		e.journalsOfNodes(c.nodes)
		if warns := len(found) == 1 && found[0].Status == Warn; warns != c.warns {
			t.Errorf("%v: found %+v", c.nodes, found)
		}
	}
}
