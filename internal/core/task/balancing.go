package task

import "time"

// Balance is how a function chooses among its free workers. The values are those of the contract.
type Balance int32

const (
	// RoundRobin gives the workers exact turns.
	RoundRobin Balance = iota
	// LeastBusy prefers the worker with the smallest share of its slots in use.
	LeastBusy
	// ByKey prefers the same worker for all tasks of a key.
	ByKey
)

// Bounds of FunctionLimits.MaxWait.
const (
	ShortestMaxWait = time.Millisecond
	LongestMaxWait  = 24 * time.Hour
)

// WaitedTooLong reports whether FunctionLimits.MaxWait has ended a call. No handler has got such a call, so its caller
// may repeat it. The mark is Failure.Retry, which stores and older balancers pass on.
func (o *Outcome) WaitedTooLong() bool {
	f := o.Failure
	return o.State == Expired && f != nil && f.Reason == ReasonTaskExpired && f.Retry
}

// WithoutBalancing returns l without Balance and MaxWait, which count no tasks.
func (l *FunctionLimits) WithoutBalancing() *FunctionLimits {
	rest := *l
	rest.Balance, rest.MaxWait = RoundRobin, 0
	return &rest
}

func (l *FunctionLimits) checkBalancing() error {
	switch {
	case l.Balance < RoundRobin || l.Balance > ByKey:
		return badLimit("balance is %d; give round-robin, least-busy or by-key", l.Balance)
	case l.MaxWait != 0 && (l.MaxWait < ShortestMaxWait || l.MaxWait > LongestMaxWait):
		return badLimit("max_wait is %v; give 1ms to 24h, or 0 for no limit", l.MaxWait)
	}
	return nil
}
