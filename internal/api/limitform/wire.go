package limitform

import (
	"cmp"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/wire/convert"
)

// ToWire converts valid limits; it returns nil if they are zero.
func ToWire(l *task.FunctionLimits) *pb.FunctionLimits {
	if l.IsZero() {
		return nil
	}
	to := &pb.FunctionLimits{
		MaxRunning: int32(l.MaxRunning), Rate: rateToWire(l.Rate), KeyMaxRunning: int32(l.KeyMaxRunning), KeyRate: rateToWire(l.KeyRate),
		OnLimit: pb.OnLimit(l.OnLimit), Admit: pb.Admit(l.Admit), Scope: pb.Scope(l.Scope), KeyOrder: pb.KeyOrder(l.KeyOrder),
		DefaultMaxAttempts: int32(l.Defaults.MaxAttempts), DefaultAttemptTimeout: convert.Duration(l.Defaults.AttemptTimeout), DefaultRetention: convert.Duration(l.Defaults.Retention),
		Balance: pb.Balance(l.Balance), MaxWait: convert.Duration(l.MaxWait),
	}
	if l.KeyDebounce != 0 {
		to.KeyDebounce = durationpb.New(l.KeyDebounce)
	}
	if l.KeyDebounceMax != 0 {
		to.KeyDebounceMax = durationpb.New(l.KeyDebounceMax)
	}
	for _, m := range l.KeyMaxRunningFor {
		to.KeyMaxRunningFor = append(to.KeyMaxRunningFor, &pb.KeyMaxRunning{Pattern: m.Pattern, MaxRunning: int32(m.MaxRunning)})
	}
	for _, r := range l.KeyRateFor {
		to.KeyRateFor = append(to.KeyRateFor, &pb.KeyRate{Pattern: r.Pattern, Rate: rateToWire(r.Rate)})
	}
	for _, w := range l.Weights {
		to.KeyWeights = append(to.KeyWeights, &pb.KeyWeight{Pattern: w.Pattern, Weight: int32(w.Weight)})
	}
	return to
}

// ToRequest is ToWire for SetFunctionLimits. It names the fields that the function would otherwise keep.
func ToRequest(l *task.FunctionLimits) *pb.FunctionLimits {
	to := ToWire(l)
	if to == nil {
		return nil
	}
	to.Balance, to.MaxWait = cmp.Or(to.Balance, pb.Balance_BALANCE_ROUND_ROBIN), durationpb.New(l.MaxWait)
	return to
}

// KeepUnnamed copies Balance and MaxWait from the present limits to l, unless the request names them or removes all
// limits. A client that is too old to know them would otherwise drop them whenever it changes another limit.
func KeepUnnamed(l, present *task.FunctionLimits, request *pb.FunctionLimits) {
	if request == nil {
		return
	}
	if request.GetBalance() == pb.Balance_BALANCE_UNSPECIFIED {
		l.Balance = present.Balance
	}
	if request.GetMaxWait() == nil {
		l.MaxWait = present.MaxWait
	}
}

func rateToWire(r task.Rate) *pb.Rate {
	if r.Count == 0 {
		return nil
	}
	return &pb.Rate{Count: int32(r.Count), Per: durationpb.New(r.Per), Burst: int32(r.Burst)}
}

// FromWire converts limits, which may be nil. It does not check them.
func FromWire(l *pb.FunctionLimits) task.FunctionLimits {
	to := task.FunctionLimits{
		MaxRunning: int(l.GetMaxRunning()), Rate: rateFromWire(l.GetRate()), KeyMaxRunning: int(l.GetKeyMaxRunning()), KeyRate: rateFromWire(l.GetKeyRate()),
		OnLimit: task.OnLimit(l.GetOnLimit()), Admit: task.Admit(l.GetAdmit()),
		Scope: task.Scope(l.GetScope()), KeyOrder: task.KeyOrder(l.GetKeyOrder()), KeyDebounce: l.GetKeyDebounce().AsDuration(),
		KeyDebounceMax: l.GetKeyDebounceMax().AsDuration(),
		Balance:        task.Balance(l.GetBalance()), MaxWait: l.GetMaxWait().AsDuration(),
		Defaults: task.FunctionDefaults{
			MaxAttempts: int(l.GetDefaultMaxAttempts()), AttemptTimeout: l.GetDefaultAttemptTimeout().AsDuration(), Retention: l.GetDefaultRetention().AsDuration(),
		},
	}
	if l.GetScope() == pb.Scope_SCOPE_BALANCER {
		to.Scope = task.ScopeBalancer
	}
	if l.GetBalance() == pb.Balance_BALANCE_ROUND_ROBIN {
		to.Balance = task.RoundRobin
	}
	if l.GetKeyOrder() == pb.KeyOrder_KEY_ORDER_NONE {
		to.KeyOrder = task.AnyOrder
	}
	for _, m := range l.GetKeyMaxRunningFor() {
		to.KeyMaxRunningFor = append(to.KeyMaxRunningFor, task.KeyMaxRunning{Pattern: m.GetPattern(), MaxRunning: int(m.GetMaxRunning())})
	}
	for _, r := range l.GetKeyRateFor() {
		to.KeyRateFor = append(to.KeyRateFor, task.KeyRate{Pattern: r.GetPattern(), Rate: rateFromWire(r.GetRate())})
	}
	if l.GetOnLimit() == pb.OnLimit_ON_LIMIT_WAIT {
		to.OnLimit = task.Wait
	}
	for _, w := range l.GetKeyWeights() {
		to.Weights = append(to.Weights, task.KeyWeight{Pattern: w.GetPattern(), Weight: int(w.GetWeight())})
	}
	return to
}

func rateFromWire(r *pb.Rate) task.Rate {
	return task.Rate{Count: int(r.GetCount()), Per: r.GetPer().AsDuration(), Burst: int(r.GetBurst())}
}
