package client

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/convert"
)

// FailureGroup is the failed tasks of one function that have the same reason and type of error.
type FailureGroup struct {
	Function string `json:"function"`
	Reason   string `json:"reason"`
	Tasks    int64  `json:"tasks"`
	// Last is when the latest of these tasks failed; LastID and LastMessage are of that task.
	Last        time.Time `json:"last_time"`
	LastID      string    `json:"last_task_id"`
	LastMessage string    `json:"last_message"`
	// ErrorType is "-" for the failures without one, so it always selects this group in a Filter.
	ErrorType string `json:"error_type,omitempty"`
}

// FailureReasons groups the failed tasks that the filter selects, with the largest group first.
// The filter's State must be Failed or empty. It takes a call for every 10,000 tasks, and each
// reports at most 1,000 groups; others counts the tasks of the smaller ones.
func (c *Client) FailureReasons(ctx context.Context, f Filter) (groups []FailureGroup, others int64, err error) {
	filter, err := f.wire()
	if err != nil {
		return nil, 0, err
	}
	all := map[[3]string]FailureGroup{}
	for token, more := "", true; more; more = token != "" {
		resp, err := callWithRetry(ctx, c, "", c.tasks.ListFailureReasons, &pb.ListFailureReasonsRequest{Filter: filter, PageToken: token})
		if err != nil {
			return nil, 0, err
		}
		for _, part := range resp.GetReasons() {
			key := [3]string{part.GetFunction(), part.GetReason(), part.GetErrorType()}
			all[key] = all[key].with(part)
		}
		others, token = others+resp.GetOtherTasks(), resp.GetNextPageToken()
	}
	return slices.SortedFunc(maps.Values(all), func(a, b FailureGroup) int {
		return cmp.Or(cmp.Compare(b.Tasks, a.Tasks), cmp.Compare(a.Function, b.Function), cmp.Compare(a.Reason, b.Reason), cmp.Compare(a.ErrorType, b.ErrorType))
	}), others, nil
}

// with adds the tasks of one page to the group.
func (g FailureGroup) with(part *pb.FailureReason) FailureGroup {
	g.Function, g.Reason, g.ErrorType, g.Tasks = part.GetFunction(), part.GetReason(), part.GetErrorType(), g.Tasks+part.GetTasks()
	if last := convert.Time(part.GetLastTime()); !last.Before(g.Last) {
		g.Last, g.LastID, g.LastMessage = last, part.GetLastTaskId(), part.GetLastMessage()
	}
	return g
}
