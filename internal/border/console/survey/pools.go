package survey

import (
	"context"
	"slices"

	pb "reparto/gen/reparto/v1"
)

// Pools has the problems of the functions' workers, such as an overload.
type Pools struct {
	Problems []*pb.PoolProblem
	// Missing names the balancers that did not list theirs.
	Missing []string
	Err     error
}

func pools(ctx context.Context, c pb.AdminServiceClient, cluster bool) Pools {
	resp, err := c.ListPoolProblems(ctx, &pb.ListPoolProblemsRequest{Cluster: cluster})
	if resp.GetTruncated() {
		err = ErrTooMany
	}
	missing := slices.Concat(resp.GetCoverage().GetSilentNodes(), resp.GetCoverage().GetOutdatedNodes())
	return Pools{Problems: resp.GetProblems(), Missing: missing, Err: err}
}
