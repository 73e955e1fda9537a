package admin

import (
	"context"
	"slices"
	"sync"

	pb "reparto/gen/reparto/v1"
)

// View is an Admin that records for which balancers its answers speak. Make a new one for each
// picture of the system.
type View struct{ *Admin }

// ClusterView returns a View whose Server, Workers, Functions and Keys describe all balancers that
// share the store. Counts are added up, and a worker comes once for each balancer that it is
// connected to.
func (a *Admin) ClusterView() View {
	return View{&Admin{client: a.client, cluster: true, covered: &coverageLog{}}}
}

// BalancerView returns a View of the one balancer that answers.
func (a *Admin) BalancerView() View { return View{&Admin{client: a.client, covered: &coverageLog{}}} }

// Coverage returns for which balancers all answers so far speak.
func (v View) Coverage() Coverage {
	v.covered.mu.Lock()
	defer v.covered.mu.Unlock()
	return v.covered.all
}

// Coverage says, by their names, for which balancers an answer speaks. It is zero if the balancer
// works alone.
type Coverage struct {
	// Node is the balancer that has answered.
	Node string `json:"node"`
	// Nodes are the balancers that the answer describes, including Node.
	Nodes []string `json:"nodes"`
	// Silent were asked and have not answered, Outdated are too old for the call, and Unasked
	// would be part of a ClusterView.
	Silent   []string `json:"silent_nodes"`
	Outdated []string `json:"outdated_nodes"`
	Unasked  []string `json:"unasked_nodes"`
	// Linked only exchange tasks with Node, and are never asked.
	Linked []string `json:"linked_nodes"`
	// CutOff is true if Node has lost the shared store. Others may have continued the tasks that it
	// still counts.
	CutOff bool `json:"cut_off"`
}

// CoverageOf converts the coverage of a response, for calls by client.Client.Invoke.
func CoverageOf(responses ...*pb.Coverage) (c Coverage) {
	for _, r := range responses {
		c = c.with(r)
	}
	return c
}

// with adds another response. A balancer that one of them lacks counts as missing.
func (c Coverage) with(r *pb.Coverage) Coverage {
	if r == nil {
		return c
	}
	union := func(a, b []string) []string {
		return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
	}
	c = Coverage{
		Node: r.GetNode(), Nodes: union(c.Nodes, r.GetNodes()), Silent: union(c.Silent, r.GetSilentNodes()),
		Outdated: union(c.Outdated, r.GetOutdatedNodes()), Unasked: union(c.Unasked, r.GetUnaskedNodes()),
		Linked: union(c.Linked, r.GetLinkedNodes()), CutOff: c.CutOff || r.GetCutOff(),
	}
	c.Nodes = slices.DeleteFunc(c.Nodes, func(name string) bool {
		return slices.Contains(c.Silent, name) || slices.Contains(c.Outdated, name)
	})
	return c
}

type coverageLog struct {
	mu  sync.Mutex
	all Coverage
}

// add records the coverage of a response. A nil log records nothing.
func (l *coverageLog) add(r *pb.Coverage) {
	if l != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.all = l.all.with(r)
	}
}

// Drained is the result of Drain.
type Drained struct {
	// Nodes are the balancers at which the worker is drained; none if the balancer works alone.
	Nodes []string `json:"nodes"`
	// Coverage names the balancers that were not reached. The worker may go on working for those.
	Coverage Coverage `json:"coverage"`
}

// Drain is like DrainWorker, and also returns which balancers it has reached.
func (a *Admin) Drain(ctx context.Context, workerID string) (Drained, error) {
	resp := &pb.DrainWorkerResponse{}
	err := a.client.Invoke(ctx, pb.AdminService_DrainWorker_FullMethodName, &pb.DrainWorkerRequest{WorkerId: workerID}, resp)
	return Drained{Nodes: resp.GetNodes(), Coverage: CoverageOf(resp.GetCoverage())}, err
}
