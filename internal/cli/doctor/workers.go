package doctor

import (
	"context"
	"fmt"
	"strings"
	"time"

	pb "reparto/gen/reparto/v1"
	advice "reparto/internal/wire/remedy"
)

// workersLimit exceeds the time for which a balancer waits for the others.
const workersLimit = 20 * time.Second

// workers asks all balancers of a shared store for their workers, if the caller may.
func (e *examination) workers(ctx context.Context) {
	if len(e.info.GetCoverage().GetUnaskedNodes()) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, workersLimit)
	defer cancel()
	admin, counts := pb.NewAdminServiceClient(e.conn), map[string]int{}
	nodes, err := admin.ListNodes(ctx, &pb.ListNodesRequest{})
	if err != nil {
		return
	}
	var covered *pb.Coverage
	for req := (&pb.ListWorkersRequest{Cluster: true, PageSize: 1000}); ; {
		resp, err := admin.ListWorkers(ctx, req)
		if err != nil {
			return
		}
		for _, w := range resp.GetWorkers() {
			counts[w.GetNode()]++
		}
		covered, req.PageToken = resp.GetCoverage(), resp.GetNextPageToken()
		if req.PageToken == "" || len(covered.GetSilentNodes()) > 0 {
			break
		}
	}
	linked := false
	for _, n := range nodes.GetNodes() {
		linked = linked || n.GetLink() != nil
	}
	e.found(workersFinding(covered, counts, linked))
}

// workersFinding judges the number of workers at each balancer.
func workersFinding(c *pb.Coverage, counts map[string]int, linked bool) Finding {
	var each, without []string
	for _, name := range c.GetNodes() {
		each = append(each, fmt.Sprintf("%d at %s", counts[name], name))
		if counts[name] == 0 {
			without = append(without, name)
		}
	}
	f := Finding{Check: "workers", Status: Warn, Said: strings.Join(each, ", "), Values: map[string]any{
		"workers": counts, "silent_nodes": c.GetSilentNodes(), "outdated_nodes": c.GetOutdatedNodes(),
	}}
	if len(without) > 0 && len(counts) > 0 && !linked {
		f.Said += "; tasks at " + strings.Join(without, ", ") + " find no worker"
		f.Do = advice.ReachWorkers
	}
	if outdated := c.GetOutdatedNodes(); len(outdated) > 0 {
		f.Said, f.Do = f.Said+"; too old to say: "+strings.Join(outdated, ", "), "finish the upgrade"
	}
	if silent := c.GetSilentNodes(); len(silent) > 0 {
		f.Said, f.Do = f.Said+"; no answer through the database from "+strings.Join(silent, ", "), "see the logs of these balancers, and of "+c.GetNode()
	}
	if f.Said = oneLine(f.Said); f.Do == "" {
		f.Status = OK
	}
	return f
}
