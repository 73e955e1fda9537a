package doctor

import (
	"context"
	"fmt"
	"strings"

	pb "reparto/gen/reparto/v1"
)

// stuckWorkers warns of workers whose handlers hold slots after their attempts have ended. Such a worker gets few
// tasks, so it is seldom failing too. It reports nothing if there is none, or if the caller may not observe.
func (e *examination) stuckWorkers(ctx context.Context) {
	if who := e.info.GetCaller(); who != nil && !who.GetObserve() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, workersLimit)
	defer cancel()
	var stuck []*pb.Worker
	for req := (&pb.ListWorkersRequest{Cluster: true, PageSize: 1000}); ; {
		resp, err := pb.NewAdminServiceClient(e.conn).ListWorkers(ctx, req)
		for _, w := range resp.GetWorkers() {
			if w.GetStuckSlots() > 0 {
				stuck = append(stuck, w)
			}
		}
		req.PageToken = resp.GetNextPageToken()
		if err != nil || req.GetPageToken() == "" {
			break
		}
	}
	if len(stuck) > 0 {
		e.found(stuckFinding(stuck))
	}
}

func stuckFinding(stuck []*pb.Worker) Finding {
	var each []string
	for _, w := range stuck[:min(len(stuck), namedProblems)] {
		each = append(each, fmt.Sprintf("%d of %d at %s", w.GetStuckSlots(), w.GetSlots(), w.GetWorkerId()))
	}
	if more := len(stuck) - len(each); more > 0 {
		each = append(each, fmt.Sprintf("and some at %d further workers", more))
	}
	return Finding{
		Check: "stuck-workers", Status: Warn, Said: oneLine("hung handlers hold slots: " + strings.Join(each, ", ")),
		Do: "if this lasts, restart these workers, since their jobs may wait for them; " +
			"let handlers return when they are cancelled, or run them in processes",
		Values: map[string]any{"workers": len(stuck)},
	}
}
