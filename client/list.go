package client

import (
	"context"
	"fmt"
	"iter"

	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/convert"
	"reparto/internal/wire/optional"
	"reparto/internal/wire/paging"
)

// Order is the order of a listing. The zero Order is ByID.
type Order string

// The orders of a listing. Each begins with the highest value. Those by time fail with the reason
// NOT_INDEXED while the store is being upgraded.
const (
	// ByID is newest first only among the IDs that the balancer or an SDK has made.
	ByID       Order = "ID"
	ByEnqueued Order = "ENQUEUED"
	// ByFinished leaves out the tasks without an outcome.
	ByFinished Order = "FINISHED"
)

// List yields enqueued tasks in the order ByID. It requests one page at a time, so tasks may
// appear and disappear during the iteration. It ends at the first error.
func (c *Client) List(ctx context.Context, f Filter) iter.Seq2[TaskInfo, error] {
	return c.ListBy(ctx, f, ByID)
}

// ListBy is List with an order.
func (c *Client) ListBy(ctx context.Context, f Filter, order Order) iter.Seq2[TaskInfo, error] {
	return paging.All(func(token string) ([]TaskInfo, string, error) {
		return c.ListPage(ctx, f, PageOptions{Order: order, Size: paging.Size, Token: token})
	}, func(t TaskInfo) TaskInfo { return t })
}

// PageOptions select a page of a listing.
type PageOptions struct {
	// Order is the order of the listing. Empty: ByID.
	Order Order
	// Size is the largest number of tasks, up to 1,000. 0: 100.
	Size int
	// Token is what the previous page has returned, in the same order. Empty: the first page.
	Token string
	// Previews asks for TaskInfo.PayloadPreview.
	Previews bool
}

// ListPage returns one page of a listing, and the token of the next one, which is empty after the
// last. The balancer reads a limited number of tasks for a page, so even an empty one may have a next.
func (c *Client) ListPage(
	ctx context.Context, f Filter, options ...PageOptions,
) (tasks []TaskInfo, next string, err error) {
	o := optional.Merge(options)
	filter, err := f.wire()
	if err != nil {
		return nil, "", err
	}
	// state and function are beside the filter for balancers that do not know it.
	req := &pb.ListTasksRequest{State: filter.State, Function: filter.Function, Filter: filter, PageSize: convert.Int32(o.Size), PageToken: o.Token, Previews: o.Previews}
	switch o.Order {
	case "", ByID:
	case ByEnqueued:
		req.Order = pb.TaskOrder_TASK_ORDER_ENQUEUED
	case ByFinished:
		req.Order = pb.TaskOrder_TASK_ORDER_FINISHED
	default:
		return nil, "", &Error{Code: codes.InvalidArgument, Reason: string(reason.Order), Message: fmt.Sprintf("there is no order %q; give one of the constants, such as %q", o.Order, ByEnqueued)}
	}
	resp, err := callWithRetry(ctx, c, "", c.tasks.ListTasks, req)
	for _, t := range resp.GetTasks() {
		tasks = append(tasks, infoOf(t))
	}
	return tasks, resp.GetNextPageToken(), err
}
