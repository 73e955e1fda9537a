package console

import (
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
)

// Limits of a change of many tasks.
const (
	bulkTime   = 30 * time.Second
	dryRunTime = time.Second
)

// bulkCounts are the sums of the responses to a change of many tasks.
type bulkCounts struct {
	matched, changed, ordered, refused, cleanUps, dependents, dependencies, left, needed int64
	// spared counts the clean-ups that are not cancelled or deleted, and forbidden what the caller may not remove.
	spared, forbidden int64
	// runs counts the runs that are retried for their children. moreRuns means that there may be others.
	runs, children int64
	moreRuns       bool
}

// total returns the number of all tasks that the change takes.
func (n bulkCounts) total() int64 { return n.matched + n.runs + n.dependents + n.dependencies }

// bulk is bulkCalls, and for a retry also retries the runs of the children that match.
func (cl *clients) bulk(do string, f *filter, dry bool) (n bulkCounts, rest string, err error) {
	if err := cl.checkSelection(f); err != nil {
		return n, "", err
	}
	page := cl.r.FormValue("page")
	if do != "retry" || f.NoParent != "" || !f.Any() || page != "" {
		return cl.bulkCalls(do, f, page, dry)
	}
	found, err := cl.failedRuns(f) // first, since a task that is retried may fail again at once
	if err != nil {
		return n, "", err
	}
	if n, rest, err = cl.bulkCalls(do, f, page, dry); err != nil {
		return n, "", err
	}
	n.runs, n.children, n.moreRuns = int64(len(found.roots)), found.children, found.more
	n.refused = max(0, n.refused-found.children-found.covered)
	if !dry {
		var retried int64
		retried, err = cl.retryRuns(found.roots)
		n.changed += retried
		n.refused += n.runs - retried
	}
	return n, rest, err
}

// bulkCalls changes or counts all tasks that match, from a page token on. If time was up before
// all were found, rest is the page token for the others.
func (cl *clients) bulkCalls(do string, f *filter, token string, dry bool) (n bulkCounts, rest string, err error) {
	selected, err := f.wire()
	if err != nil {
		return n, "", err
	}
	limit := bulkTime
	if dry {
		limit = dryRunTime
	}
	for start := time.Now(); ; {
		var resp interface {
			GetMatched() int64
			GetChanged() int64
			GetNextPageToken() string
		}
		switch do {
		case "retry":
			resp, err = cl.retryTasks(&pb.RetryTasksRequest{Filter: selected, DryRun: dry, PageToken: token})
		case "delete":
			resp, err = cl.tasks.DeleteTasks(cl.r.Context(), &pb.DeleteTasksRequest{Filter: selected, DryRun: dry, PageToken: token})
		case "cancel":
			resp, err = cl.tasks.CancelTasks(cl.r.Context(), &pb.CancelTasksRequest{Filter: selected, DryRun: dry, PageToken: token})
		default:
			err = status.Errorf(codes.InvalidArgument, "nothing is called %q", short(do, 20))
		}
		if err != nil {
			return n, "", err
		}
		n.matched, n.changed, token = n.matched+resp.GetMatched(), n.changed+resp.GetChanged(), resp.GetNextPageToken()
		if retried, ok := resp.(*pb.RetryTasksResponse); ok {
			n.ordered, n.dependencies = n.ordered+retried.GetOrdered(), n.dependencies+retried.GetDependencies()
			n.refused += retried.GetRefused() - retried.GetWithCleanUps()
			n.cleanUps += retried.GetWithCleanUps()
			n.dependents, n.left = n.dependents+retried.GetDependents().GetRetried(), n.left+retried.GetDependents().GetLeft()
		}
		if deleted, ok := resp.(*pb.DeleteTasksResponse); ok {
			n.needed += deleted.GetNeeded()
			n.spared, n.forbidden = n.spared+deleted.GetCleanUps(), n.forbidden+deleted.GetRefused()
		}
		if cancelled, ok := resp.(*pb.CancelTasksResponse); ok {
			n.spared, n.forbidden = n.spared+cancelled.GetCleanUps(), n.forbidden+cancelled.GetRefused()
		}
		if token == "" || time.Since(start) > limit {
			return n, token, nil
		}
	}
}
