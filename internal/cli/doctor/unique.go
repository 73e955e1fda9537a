package doctor

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/feature"
)

// hashedKey matches the keys that the unique jobs of the Go SDK have under keep-first.
var hashedKey = regexp.MustCompile(`#[0-9a-f]{32}$`)

// uniqueJobs reports the functions that still have the limit which version 0.6.0 needed for unique jobs. It reports
// nothing if there are none, or if the caller may not observe.
func (e *examination) uniqueJobs(ctx context.Context) {
	who := e.info.GetCaller()
	mayObserve := who == nil || who.GetObserve()
	if !mayObserve || feature.Parse(e.info.GetFeatures())&feature.Unique == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, workersLimit)
	defer cancel()
	all := &pb.ListFunctionsRequest{Cluster: true, PageSize: 1000}
	functions, err := pb.NewAdminServiceClient(e.conn).ListFunctions(ctx, all)
	if err != nil {
		return
	}
	var names []string
	for _, f := range functions.GetFunctions() {
		if f.GetLimits().GetOnLimit() == pb.OnLimit_ON_LIMIT_KEEP_FIRST && e.hasOnlyUniqueJobs(ctx, f.GetName()) {
			names = append(names, f.GetName())
		}
	}
	if len(names) == 0 {
		return
	}
	e.found(Finding{
		Check: "unique", Status: Warn, Values: map[string]any{"functions": names},
		Said: oneLine("unique jobs no longer need keep-first, under which they ignore priorities and turns: " +
			strings.Join(names, ", ")),
		Do: fmt.Sprintf("once the Go clients of 0.6.0 are gone, and the tasks from before the upgrade have ended, "+
			"run for each function: reparto functions limits %s --on-limit wait", names[0]),
	})
}

// hasOnlyUniqueJobs looks at a sample of a function's tasks. It returns false if it finds none.
func (e *examination) hasOnlyUniqueJobs(ctx context.Context, function string) bool {
	sample := &pb.ListTasksRequest{Filter: &pb.TaskFilter{Function: function}, PageSize: 20}
	page, err := pb.NewTaskServiceClient(e.conn).ListTasks(ctx, sample)
	isPlain := func(t *pb.Task) bool { return t.GetUnique() == "" && !hashedKey.MatchString(t.GetKey()) }
	return err == nil && len(page.GetTasks()) > 0 && !slices.ContainsFunc(page.GetTasks(), isPlain)
}
