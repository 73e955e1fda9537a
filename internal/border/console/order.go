package console

import (
	"cmp"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
)

// orders are the orders of the list of tasks: their names in an address, and in words.
var orders = []named{{"enqueued", "ByEnqueued"}, {"finished", "ByFinished"}, {"id", "ByID"}}

// order returns the order in the page's address. Without one, finished tasks are listed by their
// finish, and others by their enqueue.
func (rq request) order(state pb.TaskState) (pb.TaskOrder, error) {
	name, usual := strings.ToLower(rq.r.FormValue("order")), "enqueued"
	if task.State(state).Terminal() {
		usual = "finished"
	}
	if name = cmp.Or(name, usual); !slices.ContainsFunc(orders, func(o named) bool { return o.Name == name }) {
		return 0, status.Errorf(codes.InvalidArgument, "%q is no order; give enqueued, finished or id", short(name, 50))
	}
	return pb.TaskOrder(pb.TaskOrder_value["TASK_ORDER_"+strings.ToUpper(name)]), nil
}

func (p *page) orderOptions() (all []option) {
	for _, o := range orders {
		all = append(all, option{o.Name, p.T[o.Value], strings.EqualFold(o.Name, p.r.FormValue("order"))})
	}
	return all
}

// nothing returns the words for a search without a find. They say none only if the search has covered all
// tasks: it has no next page, and had no earlier one.
func (p *page) nothing(next, none string) string {
	switch {
	case next != "":
		return p.T["NoneYet"]
	case p.r.FormValue("page") != "":
		return p.T["NoFurther"]
	}
	return p.T[none]
}
