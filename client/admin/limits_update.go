package admin

import (
	"context"
	"time"

	pb "reparto/gen/reparto/v1"
)

// LimitsUpdate names the limits to change; FunctionLimits describes them. A nil field keeps its limit. A pointer to a
// zero value, or a list that is empty and not nil, removes it:
//
//	admin.LimitsUpdate{MaxRunning: new(4), Rate: &admin.Rate{}}
type LimitsUpdate struct {
	MaxRunning       *int
	Rate             *Rate
	KeyMaxRunning    *int
	KeyRate          *Rate
	KeyMaxRunningFor []KeyMaxRunning
	KeyRateFor       []KeyRate
	KeyWeights       []KeyWeight

	OnLimit *OnLimit
	Admit   *Admit
	Scope   *Scope

	KeyOrder       *KeyOrder
	KeyDebounce    *time.Duration
	KeyDebounceMax *time.Duration

	DefaultMaxAttempts    *int
	DefaultAttemptTimeout *time.Duration
	DefaultRetention      *time.Duration

	Balance *Balance
	MaxWait *time.Duration
}

// UpdateFunctionLimits changes the limits that u names, in one atomic request, and keeps all others. The new limits
// apply to queued tasks too, and running tasks continue. They survive a restart, and reach all balancers that share the
// store.
//
// The error has the reason LIMITS if a value is out of range or excludes another limit, and LIMITS_IN_FILE if the
// balancer's file of --functions names the function.
func (a *Admin) UpdateFunctionLimits(ctx context.Context, function string, u LimitsUpdate) error {
	var names namedLimits
	l := FunctionLimits{
		MaxRunning:            names.value("max_running", u.MaxRunning),
		Rate:                  names.value("rate", u.Rate),
		KeyMaxRunning:         names.value("key_max_running", u.KeyMaxRunning),
		KeyRate:               names.value("key_rate", u.KeyRate),
		KeyMaxRunningFor:      names.list("key_max_running_for", u.KeyMaxRunningFor),
		KeyRateFor:            names.list("key_rate_for", u.KeyRateFor),
		KeyWeights:            names.list("key_weights", u.KeyWeights),
		OnLimit:               names.value("on_limit", u.OnLimit),
		Admit:                 names.value("admit", u.Admit),
		Scope:                 names.value("scope", u.Scope),
		KeyOrder:              names.value("key_order", u.KeyOrder),
		KeyDebounce:           names.value("key_debounce", u.KeyDebounce),
		KeyDebounceMax:        names.value("key_debounce_max", u.KeyDebounceMax),
		DefaultMaxAttempts:    names.value("default_max_attempts", u.DefaultMaxAttempts),
		DefaultAttemptTimeout: names.value("default_attempt_timeout", u.DefaultAttemptTimeout),
		DefaultRetention:      names.value("default_retention", u.DefaultRetention),
		Balance:               names.value("balance", u.Balance),
		MaxWait:               names.value("max_wait", u.MaxWait),
	}
	return a.updateLimits(ctx, &pb.UpdateFunctionLimitsRequest{Function: function, Limits: l.wire(), Remove: names})
}

func (a *Admin) updateLimits(ctx context.Context, req *pb.UpdateFunctionLimitsRequest) error {
	const method = pb.AdminService_UpdateFunctionLimits_FullMethodName
	return a.client.Invoke(ctx, method, req, &pb.UpdateFunctionLimitsResponse{})
}

// namedLimits collects the contract's names of the fields that a LimitsUpdate sets.
type namedLimits []string

// value adds name and returns *given, unless given is nil.
func (n *namedLimits) value[T any](name string, given *T) (zero T) {
	if given == nil {
		return zero
	}
	*n = append(*n, name)
	return *given
}

// list adds name unless given is nil, and returns given.
func (n *namedLimits) list[T any](name string, given []T) []T {
	if given != nil {
		*n = append(*n, name)
	}
	return given
}
