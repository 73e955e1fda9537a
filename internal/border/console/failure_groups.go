package console

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
)

// Limits of what one page of failures counts. The next page continues.
const (
	maxCountedFailures = 10_000
	maxMessageBytes    = 16 << 20 // of all distinct messages
	childrenTime       = 3 * time.Second
	failuresTime       = 5 * time.Second
)

// failureCount counts failed tasks, and remembers the latest one.
type failureCount struct {
	tasks, children     int64
	lastTime            time.Time
	lastID, lastMessage string
}

func (c *failureCount) add(more failureCount) {
	if c.tasks == 0 || more.lastTime.After(c.lastTime) {
		c.lastTime, c.lastID, c.lastMessage = more.lastTime, more.lastID, more.lastMessage
	}
	c.tasks += more.tasks
	c.children += more.children
}

// failureCause is what the tasks of a failureGroup have in common.
type failureCause struct{ function, reason, errorType string }

// errorTypeOf returns the type of an error as a filter names it.
func errorTypeOf(f *pb.Failure) string { return cmp.Or(f.GetErrorType(), task.NoErrorType) }

type failureGroup struct {
	failureCause
	failureCount
	byMessage map[string]*failureCount
}

// failureGroups groups failed tasks by their cause. The zero value is empty.
type failureGroups struct {
	byCause             map[failureCause]*failureGroup
	tasks, messageBytes int

	next    string // the token of the page with the tasks that were not counted
	isFirst bool   // no page comes before this one
	partly  bool   // failed children may be missing
}

func (all *failureGroups) add(tasks []*pb.Task) {
	if all.byCause == nil {
		all.byCause = map[failureCause]*failureGroup{}
	}
	all.tasks += len(tasks)
	for _, t := range tasks {
		failure := t.GetFailure()
		cause := failureCause{t.GetFunction(), failure.GetReason(), errorTypeOf(failure)}
		g := all.byCause[cause]
		if g == nil {
			g = &failureGroup{failureCause: cause, byMessage: map[string]*failureCount{}}
			all.byCause[cause] = g
		}
		message := failure.GetMessage()
		if g.byMessage[message] == nil {
			g.byMessage[message] = &failureCount{}
			all.messageBytes += len(message)
		}
		one := failureCount{tasks: 1, lastTime: t.GetFinishTime().AsTime(), lastID: t.GetTaskId(), lastMessage: message}
		if t.GetParentId() != "" {
			one.children = 1
		}
		g.add(one)
		g.byMessage[message].add(one)
	}
}

func (all *failureGroups) isFull() bool {
	return all.tasks >= maxCountedFailures || all.messageBytes >= maxMessageBytes
}

// isWhole reports whether a row counts all tasks that its filter selects.
func (all *failureGroups) isWhole(c failureCount) bool {
	return all.isFirst && all.next == "" && (c.children == 0 || !all.partly)
}

// largestFirst returns the groups.
func (all *failureGroups) largestFirst() []*failureGroup {
	return slices.SortedFunc(maps.Values(all.byCause), func(a, b *failureGroup) int {
		return cmp.Or(cmp.Compare(b.tasks, a.tasks),
			cmp.Compare(a.function, b.function), cmp.Compare(a.reason, b.reason), cmp.Compare(a.errorType, b.errorType))
	})
}

// failureGroups counts the failed tasks of the request's page, without the children whose failures were handled.
// The first page has all other children.
func (cl *clients) failureGroups(selected *pb.TaskFilter) (*failureGroups, error) {
	all, page := &failureGroups{}, cl.r.FormValue("page")
	all.isFirst = page == ""
	req := &pb.ListTasksRequest{
		State: pb.TaskState_TASK_STATE_FAILED, Filter: proto.CloneOf(selected), Order: pb.TaskOrder_TASK_ORDER_ID,
		PageSize: 1000, PageToken: page,
	}
	req.Filter.NoParent = selected.GetParentId() == ""
	for start := time.Now(); ; {
		resp, err := cl.tasks.ListTasks(cl.r.Context(), req)
		if err != nil {
			return nil, err
		}
		all.add(resp.GetTasks())
		all.next, req.PageToken = resp.GetNextPageToken(), resp.GetNextPageToken()
		stops := all.isFull() || time.Since(start) > failuresTime
		if all.next == "" || stops {
			break
		}
	}
	namesChildren := selected.GetParentId() != "" || selected.GetNoParent()
	if page != "" || namesChildren {
		return all, nil
	}
	all.addChildren(cl, selected)
	return all, nil
}

// addChildren counts the failed children of a filter whose failures were not handled, the newest first.
func (all *failureGroups) addChildren(cl *clients, selected *pb.TaskFilter) {
	ctx, cancel := context.WithTimeout(cl.r.Context(), childrenTime)
	defer cancel()
	req := &pb.ListTasksRequest{Filter: proto.CloneOf(selected), Order: pb.TaskOrder_TASK_ORDER_FINISHED, PageSize: 1000}
	req.Filter.Unhandled = true
	for listed, bytesBefore := 0, all.messageBytes; ; {
		resp, err := cl.tasks.ListTasks(ctx, req)
		listed += len(resp.GetTasks())
		all.add(slices.DeleteFunc(resp.GetTasks(), func(t *pb.Task) bool { return t.GetParentId() == "" }))
		req.PageToken = resp.GetNextPageToken()
		all.partly = err != nil || req.GetPageToken() != ""
		isFull := listed >= maxCountedFailures || all.messageBytes-bytesBefore >= maxMessageBytes
		if req.GetPageToken() == "" || isFull {
			return
		}
	}
}

// groupPattern describes the ErrorGroup of a filter by the message of one of its tasks. It returns "" if it finds none.
func (cl *clients) groupPattern(f *filter) string {
	group, ok := task.ParseMessageGroup(f.ErrorGroup)
	selected, err := f.wire()
	if !ok || err != nil {
		return ""
	}
	ctx, cancel := context.WithTimeout(cl.r.Context(), lookupTime)
	defer cancel()
	for req := (&pb.ListTasksRequest{Filter: selected, PageSize: 1}); ; {
		resp, _ := cl.tasks.ListTasks(ctx, req) // the page's own calls report an error
		if found := resp.GetTasks(); len(found) > 0 {
			return messageLabels([]string{group.Pattern(found[0].GetFailure().GetMessage())})[0]
		}
		if req.PageToken = resp.GetNextPageToken(); req.GetPageToken() == "" {
			return ""
		}
	}
}
