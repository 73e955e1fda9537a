package console

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/survey"
	"reparto/internal/core/task"
)

// Limits of what one page of failures counts. The next page continues.
const (
	maxCountedFailures = 10_000
	maxMessageBytes    = 16 << 20 // of all distinct messages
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

type failureGroup struct {
	failureCause
	failureCount
	byMessage map[string]*failureCount
}

// failureGroups groups failed tasks by their cause. The zero value is empty.
type failureGroups struct {
	byCause             map[failureCause]*failureGroup
	tasks, messageBytes int

	next   string // the token of the page with the tasks that were not counted
	partly bool   // failed children may be missing
}

func (all *failureGroups) add(tasks []*pb.Task) {
	if all.byCause == nil {
		all.byCause = map[failureCause]*failureGroup{}
	}
	all.tasks += len(tasks)
	for _, t := range tasks {
		failure := t.GetFailure()
		cause := failureCause{t.GetFunction(), failure.GetReason(), cmp.Or(failure.GetErrorType(), task.NoErrorType)}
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
	list := func(ctx context.Context, req *pb.ListTasksRequest) (*pb.ListTasksResponse, error) {
		return cl.tasks.ListTasks(ctx, req)
	}
	children, err := survey.FailedChildren(cl.r.Context(), list, selected)
	all.add(children)
	all.partly = err != nil
	return all, nil
}
