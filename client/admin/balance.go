package admin

import (
	"strings"

	pb "reparto/gen/reparto/v1"
)

// Balance is how a function chooses among the free workers of one balancer. No task waits for a certain worker.
type Balance int32

const (
	// RoundRobin gives the workers exact turns.
	RoundRobin Balance = iota
	// LeastBusy prefers the worker with the smallest share of its slots in use.
	LeastBusy
	// ByKey prefers the same worker for all tasks of a key, unless that worker is much busier than another. The choice
	// follows from the workers' IDs, so give them fixed ones. Retries and tasks without a key go as with LeastBusy.
	ByKey
)

// MarshalText returns the API's name of the value, such as LEAST_BUSY.
func (b Balance) MarshalText() ([]byte, error) {
	return []byte(strings.TrimPrefix(b.wire().String(), "BALANCE_")), nil
}

// UnmarshalText is the reverse of MarshalText.
func (b *Balance) UnmarshalText(text []byte) error {
	var wire pb.Balance
	if err := parseEnum(&wire, pb.Balance_value, "BALANCE_"+string(text)); err != nil {
		return err
	}
	*b = balanceOf(wire)
	return nil
}

// wire names RoundRobin too, since a request without a value keeps the function's.
func (b Balance) wire() pb.Balance {
	if b == RoundRobin {
		return pb.Balance_BALANCE_ROUND_ROBIN
	}
	return pb.Balance(b)
}

func balanceOf(b pb.Balance) Balance {
	if b == pb.Balance_BALANCE_ROUND_ROBIN {
		return RoundRobin
	}
	return Balance(b)
}
