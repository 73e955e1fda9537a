package api

import (
	"context"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
)

func (s *Admin) ListNodes(context.Context, *pb.ListNodesRequest) (*pb.ListNodesResponse, error) {
	resp := &pb.ListNodesResponse{}
	if s.opt.Nodes == nil {
		return resp, nil
	}
	for _, n := range s.opt.Nodes() {
		to := &pb.Node{Name: n.Name, Address: n.Address, Version: n.Build, Self: n.Self, Connected: n.Connected, Tasks: int64(n.Tasks)}
		if n.LastBeat >= 0 {
			to.LastBeatAgo = durationpb.New(n.LastBeat)
		}
		for _, j := range n.Journals {
			to.Journals = append(to.Journals, &pb.Journal{Id: j.ID, Epoch: j.Epoch})
		}
		if l := n.Link; l != nil {
			to.Link = &pb.NodeLink{
				Connected: l.Connected, Draining: l.Draining, FreeSlots: map[string]int32{}, HandedOver: l.HandedOver, Returned: l.Returned,
				Taken: l.Taken, Refused: l.Refused, LastHeardAgo: durationpb.New(l.LastHeard),
			}
			for f, free := range l.Free {
				to.Link.FreeSlots[f] = int32(free)
			}
			if l.RoundTrip > 0 {
				to.Link.RoundTrip = durationpb.New(l.RoundTrip)
			}
		}
		resp.Nodes = append(resp.Nodes, to)
	}
	if s.opt.LinkError != nil {
		if err := s.opt.LinkError(); err != nil {
			resp.LinkError = err.Error()
		}
	}
	return resp, nil
}
