package console

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
)

// The balancer's counters and its lists of running tasks include calls, which are not stored and so have no page. The
// functions in this file decide whether a link would lead anywhere. A link stays if the store does not say in time.

// lookupTime limits the lookups for the links of one table or figure.
const lookupTime = 500 * time.Millisecond

// missingTasks returns those of the IDs that no stored task has.
func (cl *clients) missingTasks(ids []string) map[string]bool {
	ctx, cancel := context.WithTimeout(cl.r.Context(), lookupTime)
	defer cancel()
	missing := map[string]bool{}
	for _, id := range ids {
		_, err := cl.tasks.GetTask(ctx, &pb.GetTaskRequest{TaskId: id, View: pb.TaskView_TASK_VIEW_BASIC, Blobs: true})
		missing[id] = status.Code(err) == codes.NotFound
	}
	return missing
}

// markGoneTasks marks the runs of a schedule whose tasks were deleted, or have passed their retention.
func (cl *clients) markGoneTasks(runs []scheduleRunData) {
	var ids []string
	for _, r := range runs {
		if r.TaskID != "" {
			ids = append(ids, r.TaskID)
		}
	}
	missing := cl.missingTasks(ids)
	for i := range runs {
		runs[i].TaskIsGone = missing[runs[i].TaskID]
	}
}

// listsNothing reports whether tasksPath leads to an empty list.
func (cl *clients) listsNothing(function, state string) bool {
	selected, err := (&filter{Function: function, State: state}).wire()
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(cl.r.Context(), lookupTime)
	defer cancel()
	resp, err := cl.tasks.ListTasks(ctx, &pb.ListTasksRequest{Filter: selected, PageSize: 1})
	return err == nil && len(resp.GetTasks()) == 0 && resp.GetNextPageToken() == ""
}

// linkToTasks completes a figure that counts n tasks in a state, of a function or of all for "". The figure leads to
// their list, or says why there is none.
func (p *page) linkToTasks(f figure, n int64, function, state string) figure {
	f.Value = p.number(n)
	if n == 0 || !p.api.listsNothing(function, state) {
		f.Path = tasksPath(function, state)
		return f
	}
	f.Key += " calls" // an open page is loaded again if a key changes, and so follows the link
	if f.Note != "" {
		f.Note += "; "
	}
	f.Note += p.T["OnlyCalls"]
	return f
}
