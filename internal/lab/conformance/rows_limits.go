package conformance

import (
	"context"
	"slices"

	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/lab/conformance/script"
)

var limitRows = []Row{
	{"limits/update", "An update of limits is one request, which names only what the caller has named.", may | announced,
		func(x *scene) {
			c, update := x.changeMaxRunning("update_limits")
			equal(x, "refuse_unnamed", update.request.GetRefuseUnnamed(), false)
			update.send(&pb.UpdateFunctionLimitsResponse{Limits: update.request.GetLimits()})
			x.done(c, "")
		}},
	{"limits/set", "Setting limits removes none that the caller has not named. A refusal is an error.", may | announced,
		func(x *scene) {
			c, update := x.changeMaxRunning("set_limits")
			equal(x, "refuse_unnamed", update.request.GetRefuseUnnamed(), true)
			update.end(x.refusal(codes.FailedPrecondition, reason.LimitsNotNamed))
			x.refused(c, codes.FailedPrecondition, reason.LimitsNotNamed)
		}},
}

type limitsUpdate = unary[pb.UpdateFunctionLimitsRequest, pb.UpdateFunctionLimitsResponse]

// changeMaxRunning lets the driver change one limit by op, and checks that the request names no other.
func (x *scene) changeMaxRunning(op string) (script.Call, *limitsUpdate) {
	x.connect()
	c := x.call(op, "", script.Call{MaxRunning: 4})
	update := next(x, "UpdateFunctionLimits", &x.balancer.limitUpdates)
	named := slices.Clone(update.request.GetRemove())
	for field := range update.request.GetLimits().ProtoReflect().Range {
		named = append(named, string(field.Name()))
	}
	for _, name := range named {
		equal(x, "a named limit", name, "max_running")
	}
	equal(x, "the function", update.request.GetFunction(), c.Function)
	equal(x, "max_running", update.request.GetLimits().GetMaxRunning(), 4)
	return c, update
}

// UpdateFunctionLimits passes the request to the row.
func (a featureAdmin) UpdateFunctionLimits(
	ctx context.Context, q *pb.UpdateFunctionLimitsRequest,
) (*pb.UpdateFunctionLimitsResponse, error) {
	return serveUnary(ctx, a.x, &a.x.balancer.limitUpdates, q)
}
