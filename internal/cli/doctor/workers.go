package doctor

import (
	"context"
	"fmt"
	"strings"
	"time"

	pb "reparto/gen/reparto/v1"
)

// workersLimit exceeds the time for which a balancer waits for the others.
const workersLimit = 20 * time.Second

// workers counts the workers at each balancer of a shared store, if the caller may. The list of problems judges them.
func (e *examination) workers(ctx context.Context) {
	if len(e.info.GetCoverage().GetUnaskedNodes()) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, workersLimit)
	defer cancel()
	admin, counts := pb.NewAdminServiceClient(e.conn), map[string]int{}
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
	var each []string
	for _, name := range covered.GetNodes() {
		each = append(each, fmt.Sprintf("%d at %s", counts[name], name))
	}
	e.found(Finding{Check: "workers", Status: OK, Said: oneLine(strings.Join(each, ", ")), Values: map[string]any{
		"workers": counts, "silent_nodes": covered.GetSilentNodes(), "outdated_nodes": covered.GetOutdatedNodes(),
	}})
}
