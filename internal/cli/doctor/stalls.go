package doctor

import (
	"context"
	"fmt"
	"maps"
	"slices"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/engine/stall"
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
			e.adoptions(info.GetMissingForAdoption())
		}
	}
	seen := map[string]bool{}
	for _, s := range all {
		kind := stall.Kind(s.GetKind())
		if kind.InDatabase() {
			if !seen[s.GetProblem()] {
				e.found(databaseFinding(kind, s.GetProblem(), s.GetRemedy()))
			}
			seen[s.GetProblem()] = true
			continue
		}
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

// adoptions warns of each balancer whose loss would leave its tasks waiting for another one to start.
func (e *examination) adoptions(missing map[string]int64) {
	for _, name := range slices.Sorted(maps.Keys(missing)) {
		mebibytes := (missing[name] + 1<<20 - 1) >> 20
		said := fmt.Sprintf("if %s were lost, no other balancer could adopt its tasks: %d MiB are missing for those that can't become cold",
			name, mebibytes)
		e.found(Finding{
			Check: "adoption", Status: Warn, Said: oneLine(said),
			Do:     "raise --memory or add a balancer; otherwise its tasks wait until a balancer starts in its place",
			Values: map[string]any{"node": name, "missing_bytes": missing[name]},
		})
	}
}
