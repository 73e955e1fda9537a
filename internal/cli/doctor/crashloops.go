package doctor

import (
	"context"
	"fmt"
	"strings"

	pb "reparto/gen/reparto/v1"
)

// namedLoops is how many workers a finding names.
const namedLoops = 5

// crashLoops warns of workers that are lost again and again. It reports nothing if the caller may
// not observe, or if the balancer knows of none.
func (e *examination) crashLoops(ctx context.Context) {
	if who := e.info.GetCaller(); who != nil && !who.GetObserve() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, workersLimit)
	defer cancel()
	resp, err := pb.NewAdminServiceClient(e.conn).ListWorkers(ctx, &pb.ListWorkersRequest{Cluster: true, PageSize: 1})
	loops := resp.GetCrashLoops()
	if err != nil || len(loops) == 0 {
		return
	}
	var each []string
	for _, l := range loops[:min(len(loops), namedLoops)] {
		each = append(each, fmt.Sprintf("%s from %s %d times (%s)", l.GetWorkerId(), l.GetHost(), l.GetLosses(), l.GetReason()))
	}
	e.found(Finding{
		Check: "lost-workers", Status: Warn, Said: oneLine("lost in the last hour: " + strings.Join(each, ", ")),
		Do:     "see the logs and memory limits of these workers, the timeouts of proxies, and whether two workers have one id",
		Values: map[string]any{"workers": len(loops)},
	})
}
