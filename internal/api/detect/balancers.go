package detect

import (
	"context"
	"slices"
	"time"

	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/problem"
)

func detectHealth(found problem.Findings, info dispatch.Info) {
	if info.StoreError != nil {
		found.Add(problem.Fact{Kind: problem.StoreFails, Details: problem.Details("error", info.StoreError)})
	}
	if info.Draining {
		found.Add(problem.Fact{Kind: problem.Stopping})
	}
}

// Neighbours describes the other balancers. The zero value means that there are none.
type Neighbours struct {
	// Nodes returns those that share the store or the link, and this one.
	Nodes func() []dispatch.NodeInfo
	// LinkError returns why no tasks can be exchanged with them, or nil.
	LinkError func() error
	// Store reaches those that share the store. Default: none does.
	Store SharedStore
	// Lease is theirs, and HasLink says that they are meant to exchange tasks.
	Lease   time.Duration
	HasLink bool
	// HaveOwnStores says that the link may lead to balancers of other stores. Those must share the blob store.
	HaveOwnStores bool
}

// SharedStore is a cluster.Cluster.
type SharedStore interface {
	CutOff() bool
	Silent() []string
	Load(ctx context.Context, after string, limit int) dispatch.ClusterLoad
}

func (n *Neighbours) nodes() []dispatch.NodeInfo {
	if n.Nodes == nil {
		return nil
	}
	return n.Nodes()
}

// SilentBalancer returns the fact that another balancer does not answer through the store.
func SilentBalancer(name string) problem.Fact {
	return problem.Fact{Kind: problem.BalancerSilent, Subject: name}
}

func (n *Neighbours) detect(found problem.Findings, nodes []dispatch.NodeInfo) {
	var linkError error
	if n.LinkError != nil {
		linkError = n.LinkError()
	}
	if linkError != nil {
		found.Add(problem.Fact{Kind: problem.LinkFails, Details: problem.Details("error", linkError)})
	}
	unadopted := 0
	for _, node := range nodes {
		isSilent := node.Link != nil && !node.Link.Connected && !node.Link.Draining
		if node.Name == "" && !node.Reserved {
			unadopted += max(node.Tasks, 0)
		} else if isSilent && linkError == nil {
			found.Add(problem.Fact{Kind: problem.PeerSilent, Subject: node.Name})
		}
	}
	if unadopted > 0 {
		found.Add(problem.Fact{Kind: problem.Unadopted, Details: problem.Details("count", unadopted)})
	}
	if n.Store == nil {
		return
	}
	if n.Store.CutOff() { // then it can't tell who else is silent
		found.Add(problem.Fact{Kind: problem.CutOff})
		return
	}
	for _, name := range n.Store.Silent() {
		found.Add(SilentBalancer(name))
	}
}

// workersElsewhere says which workers are connected to the balancers of the store, if there is no link to them.
type workersElsewhere struct {
	any       bool
	functions []string // those that were asked for, and have some
}

// functionsPage is how many functions the other balancers list at a time.
const functionsPage = 1000

// findWorkers asks the other balancers which of these functions have workers. own counts the workers of this balancer.
func (n *Neighbours) findWorkers(ctx context.Context, functions []string, own int) (found workersElsewhere) {
	isOther := func(node dispatch.NodeInfo) bool { return !node.Self && node.Connected }
	if n.Store == nil || n.HasLink || !slices.ContainsFunc(n.nodes(), isOther) {
		return found
	}
	limit := functionsPage
	if len(functions) == 0 {
		limit = 0
	}
	for after := ""; ; {
		load := n.Store.Load(ctx, after, limit)
		found.any = load.Totals.Sessions > own
		for i := range load.Functions {
			if f := &load.Functions[i]; f.Workers > 0 && slices.Contains(functions, f.Name) {
				found.functions = append(found.functions, f.Name)
			}
		}
		if len(load.Functions) < functionsPage {
			return found
		}
		after = load.Functions[functionsPage-1].Name
	}
}
