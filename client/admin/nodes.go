package admin

import (
	"context"
	"slices"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/paging"
)

// Node is one of the balancers that share a store or exchange tasks.
type Node struct {
	// Name is empty for the tasks of a balancer that has ended: another one is about to
	// adopt them.
	Name string `json:"name"`
	// Address is that of its gRPC port.
	Address string `json:"address"`
	Version string `json:"version"`
	// Self is true for the balancer that answers.
	Self bool `json:"self"`
	// Connected is true if the database has a connection of the balancer.
	Connected bool `json:"connected"`
	// LastBeat is the time since the balancer was last seen alive by the one that answers.
	LastBeat time.Duration `json:"last_beat_ago"`
	// Journals are the sets of durable tasks that it holds.
	Journals []Journal `json:"journals"`
	// Tasks is the approximate number of unfinished tasks in its Journals.
	Tasks int64 `json:"tasks"`
	// Link describes the exchange of tasks with the balancer; nil if there is none.
	Link *NodeLink `json:"link,omitempty"`
}

// NodeLink describes the exchange of tasks between a balancer and the one that answers.
type NodeLink struct {
	// Connected is true if tasks can be handed over to the balancer.
	Connected bool `json:"connected"`
	// Draining is true if the balancer is stopping.
	Draining bool `json:"draining"`
	// Free is how many tasks of each function its workers can take now.
	Free map[string]int32 `json:"free_slots"`
	// HandedOver counts the tasks that it was given, and Returned those of them for which it
	// had no free slot.
	HandedOver int64 `json:"handed_over"`
	Returned   int64 `json:"returned"`
	// Taken counts its tasks that ran at the balancer that answers, and Refused those for
	// which there was no free slot.
	Taken   int64 `json:"taken"`
	Refused int64 `json:"refused"`
	// RoundTrip is the time that a message and its answer take; 0 if unknown.
	RoundTrip time.Duration `json:"round_trip"`
	// LastHeard is the time since its last message.
	LastHeard time.Duration `json:"last_heard_ago"`
}

// Journal is a set of durable tasks that one balancer holds at a time.
type Journal struct {
	ID uint32 `json:"id"`
	// Epoch rises when another balancer adopts the journal.
	Epoch uint32 `json:"epoch"`
}

// Nodes returns the balancers that share the store of the balancer, or exchange tasks with
// it. There are none if it works alone.
func (a *Admin) Nodes(ctx context.Context) ([]Node, error) {
	nodes, _, err := a.NodesAndLink(ctx)
	return nodes, err
}

// NodesAndLink is like Nodes, and also returns why the balancer can exchange no tasks at the
// moment; "" if it can, or if it is not configured to.
func (a *Admin) NodesAndLink(ctx context.Context) (nodes []Node, linkError string, err error) {
	resp := &pb.ListNodesResponse{}
	if err := a.client.Invoke(ctx, pb.AdminService_ListNodes_FullMethodName, &pb.ListNodesRequest{}, resp); err != nil {
		return nil, "", err
	}
	for _, n := range resp.GetNodes() {
		to := Node{
			Name: n.GetName(), Address: n.GetAddress(), Version: n.GetVersion(), Self: n.GetSelf(), Connected: n.GetConnected(),
			LastBeat: n.GetLastBeatAgo().AsDuration(), Tasks: n.GetTasks(),
		}
		for _, j := range n.GetJournals() {
			to.Journals = append(to.Journals, Journal{ID: j.GetId(), Epoch: j.GetEpoch()})
		}
		if l := n.GetLink(); l != nil {
			to.Link = &NodeLink{
				Connected: l.GetConnected(), Draining: l.GetDraining(), Free: l.GetFreeSlots(), HandedOver: l.GetHandedOver(), Returned: l.GetReturned(),
				Taken: l.GetTaken(), Refused: l.GetRefused(), RoundTrip: l.GetRoundTrip().AsDuration(), LastHeard: l.GetLastHeardAgo().AsDuration(),
			}
		}
		nodes = append(nodes, to)
	}
	return nodes, resp.GetLinkError(), nil
}

// ClusterFunctions returns the functions that have a worker or a task at any of the
// balancers that share a store, ordered by name. Their numbers are added up; latencies
// are the highest of any balancer. A worker counts at each balancer that it is connected
// to.
//
// missing has the names of the balancers that did not answer. Their numbers are not
// included.
func (a *Admin) ClusterFunctions(ctx context.Context) (all []Function, missing []string, err error) {
	pages := paging.All(func(token string) ([]*pb.Function, string, error) {
		req, resp := &pb.ListFunctionsRequest{PageSize: paging.Size, PageToken: token, Cluster: true}, &pb.ListFunctionsResponse{}
		err := a.client.Invoke(ctx, pb.AdminService_ListFunctions_FullMethodName, req, resp)
		missing = append(missing, resp.GetMissingNodes()...)
		return resp.GetFunctions(), resp.GetNextPageToken(), err
	}, functionOf)
	for f, err := range pages {
		if err != nil {
			return nil, nil, err
		}
		all = append(all, f)
	}
	slices.Sort(missing)
	return all, slices.Compact(missing), nil
}
