package console

import (
	"cmp"
	"context"
	"fmt"
	"html/template"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/survey"
)

// failuresData is the data of the template "failures".
type failuresData struct {
	Groups                []failureRow
	Others, Next, Nothing string
	Changes               bool
	Partly                bool // failed children may be missing
	// Calls is the page that leads to the errors of calls; empty if the caller may not see it.
	Calls string
}

type failureRow struct {
	Function, Reason, Count, Tasks, Retry, Delete, LastID, Message string
	Last                                                           template.HTML
}

// cause returns the reason of a failure, with the type of its error if it has one.
func cause(reason, errorType string) string {
	if errorType == "" || errorType == "-" {
		return short(reason, 128)
	}
	return short(reason, 128) + " · " + short(errorType, 128)
}

func (p *page) failures() (any, error) {
	f := p.filter()
	selected, err := f.wire()
	if err != nil {
		return nil, err
	}
	resp, partly, err := p.api.failureGroups(selected)
	if err != nil {
		return nil, err
	}
	next := resp.GetNextPageToken()
	d := &failuresData{Next: p.next(next), Nothing: p.nothing(next, "NoFailures"), Partly: partly}
	d.Changes = p.May.Administer || p.May.Submit
	switch {
	case p.May.Observe && f.Function != "":
		d.Calls = functionPath(f.Function)
	case p.May.Observe:
		d.Calls = "/console/functions"
	}
	others := resp.GetOtherTasks()
	for i, g := range resp.GetReasons() {
		if i >= 100 {
			others += g.GetTasks()
			continue
		}
		d.Groups = append(d.Groups, p.failureRow(*f, g))
	}
	if others > 0 {
		d.Others = fmt.Sprintf(p.T["OtherTasks"], p.number(others))
	}
	return d, nil
}

// failureRow describes a group of the tasks that a filter selects.
func (p *page) failureRow(group filter, g *pb.FailureReason) failureRow {
	group.State, group.Function, group.Reason, group.ErrorType = "FAILED", g.GetFunction(), g.GetReason(), g.GetErrorType()
	row := failureRow{
		Function: group.Function, Reason: cause(group.Reason, group.ErrorType), Count: p.number(g.GetTasks()),
		Tasks: group.withChildren().path(), Retry: bulkPath("retry", &group), LastID: g.GetLastTaskId(),
		Message: cmp.Or(short(g.GetLastMessage(), 200), g.GetLastTaskId()), Last: p.ago(g.GetLastTime()),
	}
	if group.Reason != "" && group.Reason == strings.TrimSpace(group.Reason) { // else it would select other groups
		row.Delete = bulkPath("delete", &group)
	}
	return row
}

// failureGroups counts the failed tasks of the request's page, without the children whose failures were handled.
// The first page has all other children. partly means that some of them may be missing.
func (cl *clients) failureGroups(selected *pb.TaskFilter) (_ *pb.ListFailureReasonsResponse, partly bool, _ error) {
	req := &pb.ListFailureReasonsRequest{Filter: proto.CloneOf(selected), PageToken: cl.r.FormValue("page")}
	req.Filter.NoParent = selected.GetParentId() == ""
	resp, err := cl.tasks.ListFailureReasons(cl.r.Context(), req)
	if err != nil || req.GetPageToken() != "" || selected.GetParentId() != "" || selected.GetNoParent() {
		return resp, false, err
	}
	list := func(ctx context.Context, req *pb.ListTasksRequest) (*pb.ListTasksResponse, error) {
		return cl.tasks.ListTasks(ctx, req)
	}
	children, err := survey.FailedChildren(cl.r.Context(), list, selected)
	resp.Reasons = addToGroups(resp.GetReasons(), children)
	return resp, err != nil, nil
}

// addToGroups counts further tasks, and returns the largest group first.
func addToGroups(groups []*pb.FailureReason, tasks []*pb.Task) []*pb.FailureReason {
	type key struct{ function, reason, errorType string }
	byKey := map[key]*pb.FailureReason{}
	for _, g := range groups {
		byKey[key{g.GetFunction(), g.GetReason(), g.GetErrorType()}] = g
	}
	for _, t := range tasks {
		k := key{t.GetFunction(), t.GetFailure().GetReason(), cmp.Or(t.GetFailure().GetErrorType(), "-")}
		g := byKey[k]
		if g == nil {
			g = &pb.FailureReason{Function: k.function, Reason: k.reason, ErrorType: k.errorType}
			byKey[k] = g
			groups = append(groups, g)
		}
		if g.Tasks++; t.GetFinishTime().AsTime().After(g.GetLastTime().AsTime()) {
			g.LastTime, g.LastTaskId, g.LastMessage = t.GetFinishTime(), t.GetTaskId(), t.GetFailure().GetMessage()
		}
	}
	slices.SortStableFunc(groups, func(a, b *pb.FailureReason) int { return cmp.Compare(b.GetTasks(), a.GetTasks()) })
	return groups
}
