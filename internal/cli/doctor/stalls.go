package doctor

import (
	"context"
	"fmt"

	pb "reparto/gen/reparto/v1"
)

// stalls warns of each reason why a balancer can't make progress. It reports nothing if there is none,
// or if the caller may not observe.
func (e *examination) stalls(ctx context.Context) {
	all := e.info.GetStalls()
	if len(e.info.GetCoverage().GetUnaskedNodes()) > 0 {
		ctx, cancel := context.WithTimeout(ctx, workersLimit)
		defer cancel()
		if info, err := pb.NewAdminServiceClient(e.conn).GetServerInfo(ctx, &pb.GetServerInfoRequest{Cluster: true}); err == nil {
			all = info.GetStalls()
		}
	}
	for _, s := range all {
		said := fmt.Sprintf("for %s: %s", span(s.GetStalledFor().AsDuration()), s.GetProblem())
		if s.GetNode() != "" {
			said = "at " + s.GetNode() + " " + said
		}
		e.found(Finding{
			Check: "stalled", Status: Warn, Said: oneLine(said), Do: s.GetRemedy(),
			Values: map[string]any{"kind": s.GetKind(), "stalled_ms": millis(s.GetStalledFor().AsDuration())},
		})
	}
}
