package api_test

import (
	"testing"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
)

// The filter reads more tasks than a page takes, so the next page must not begin where the store has stopped.
func TestListTasks_UnhandledFailuresExceedAPage_ListsAllInEachOrder(t *testing.T) {
	h := serve(t, dispatch.Options{Store: history(t)}, api.Options{})
	for order, want := range map[pb.TaskOrder]string{
		pb.TaskOrder_TASK_ORDER_ID:       "ca",
		pb.TaskOrder_TASK_ORDER_ENQUEUED: "ac",
		pb.TaskOrder_TASK_ORDER_FINISHED: "ca",
	} {
		if got := h.listed(&pb.ListTasksRequest{Order: order, Filter: &pb.TaskFilter{Unhandled: true}}); got != want {
			t.Errorf("%v: the pages have %q, want %q", order, got, want)
		}
	}
}
