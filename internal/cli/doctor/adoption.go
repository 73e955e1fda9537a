package doctor

import (
	"context"
	"fmt"
	"maps"
	"slices"

	pb "reparto/gen/reparto/v1"
)

// adoption asks all balancers of a shared store whether they could adopt each other's tasks.
func (e *examination) adoption(ctx context.Context) {
	if len(e.info.GetCoverage().GetUnaskedNodes()) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, workersLimit)
	defer cancel()
	info, _ := pb.NewAdminServiceClient(e.conn).GetServerInfo(ctx, &pb.GetServerInfoRequest{Cluster: true}) // nil has none
	e.adoptions(info.GetMissingForAdoption())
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
