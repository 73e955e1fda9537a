package admin

import (
	"cmp"
	"context"
	"fmt"

	pb "reparto/gen/reparto/v1"
)

// EnsureKeepFirst gives a function the rule KeepFirst, and keeps its other limits, which then have ScopeCluster. If
// the function has the rule, it writes nothing, and needs only the right to observe. It fails if the function has
// another OnLimit, an order or a debounce, and as SetFunctionLimits does.
//
// It reads the limits and writes them back, so it undoes a change that is made between these two calls.
func (a *Admin) EnsureKeepFirst(ctx context.Context, function string) error {
	get, current := &pb.GetFunctionLimitsRequest{Function: function}, &pb.GetFunctionLimitsResponse{}
	if err := a.client.Invoke(ctx, pb.AdminService_GetFunctionLimits_FullMethodName, get, current); err != nil {
		return err
	}
	limits := cmp.Or(current.GetLimits(), &pb.FunctionLimits{}) // the message also keeps a newer balancer's limits
	if rule := OnLimit(limits.GetOnLimit()); rule == KeepFirst {
		return nil
	} else if rule != Wait {
		return fmt.Errorf("function %s has %v, which keep-first would replace: remove that first",
			function, limits.GetOnLimit())
	}
	limits.OnLimit, limits.Scope = pb.OnLimit_ON_LIMIT_KEEP_FIRST, pb.Scope_SCOPE_CLUSTER
	set := &pb.SetFunctionLimitsRequest{Function: function, Limits: limits}
	return a.client.Invoke(ctx, pb.AdminService_SetFunctionLimits_FullMethodName, set, &pb.SetFunctionLimitsResponse{})
}
