package doctor

import (
	"fmt"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/engine/cluster"
)

// Rolling deploys level off at about four node journals for each balancer. A few more cost little.
const (
	journalsPerBalancer = 4
	spareJournals       = 20
)

// journals warns if node journals pile up, since each write of a balancer takes a step for each one that it holds.
func (e *examination) journals(journals, balancers int) {
	if journals <= spareJournals+journalsPerBalancer*balancers {
		return
	}
	e.found(Finding{
		Check: "journals", Status: Warn, Values: map[string]any{"journals": journals, "balancers": balancers},
		Said: fmt.Sprintf("deploys have left %d node journals, which slow down each job and each deploy", journals),
		Do: "stop each balancer with SIGTERM and start it again, which merges its journals. " +
			fmt.Sprintf("Journals with over %d tasks, ", cluster.MaxMovedTasks) +
			"or with keep-latest or ordered ones, stay until these have finished: " +
			"to add no more, stop each balancer before you start its replacement",
	})
}

// journalsOfNodes is journals for the answer of a balancer.
func (e *examination) journalsOfNodes(nodes []*pb.Node) {
	journals, balancers := 0, 0
	for _, n := range nodes {
		journals += len(n.GetJournals())
		if n.GetName() != "" { // else its journal awaits an adoption
			balancers++
		}
	}
	e.journals(journals, balancers)
}

// connectedHolders returns the processes that hold journals and have a session at the database.
func connectedHolders(journals []task.JournalInfo) map[string]bool {
	holders := map[string]bool{}
	for _, j := range journals {
		if j.Connected {
			holders[j.Holder] = true
		}
	}
	return holders
}
