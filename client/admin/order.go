package admin

import (
	"strings"

	pb "reparto/gen/reparto/v1"
)

// Scope is where the limits of a function hold.
type Scope int32

// Without a scope, limits hold as with ScopeBalancer, and a cluster refuses KeepLatest.
const (
	// ScopeBalancer lets each balancer apply the limits to its own tasks. FunctionLimits returns it as the zero value.
	ScopeBalancer Scope = 2
	// ScopeCluster applies them to all balancers that share the store together. One of these then
	// holds all tasks of the function.
	ScopeCluster Scope = 1
)

// MarshalText returns the API's name of the value, such as CLUSTER.
func (s Scope) MarshalText() ([]byte, error) {
	return []byte(strings.TrimPrefix(pb.Scope(s).String(), "SCOPE_")), nil
}

// UnmarshalText is the reverse of MarshalText.
func (s *Scope) UnmarshalText(text []byte) error {
	return parseEnum(s, pb.Scope_value, "SCOPE_"+string(text))
}

// KeyOrder is the order in which the tasks of one key run.
type KeyOrder int32

const (
	// AnyOrder lets priorities, delays and retries reorder them.
	AnyOrder KeyOrder = iota
	// StrictOrder starts a task only after those of its key that were enqueued before it have
	// their outcomes, whatever these are.
	StrictOrder
)

// MarshalText returns the API's name of the value, such as STRICT.
func (o KeyOrder) MarshalText() ([]byte, error) {
	return []byte(strings.TrimPrefix(pb.KeyOrder(o).String(), "KEY_ORDER_")), nil
}

// UnmarshalText is the reverse of MarshalText.
func (o *KeyOrder) UnmarshalText(text []byte) error {
	return parseEnum(o, pb.KeyOrder_value, "KEY_ORDER_"+string(text))
}

// KeyMaxRunning limits the running attempts of each key that matches Pattern; see KeyWeight. With
// the MaxRunning 0, these keys have no limit.
type KeyMaxRunning struct {
	Pattern string `json:"pattern"`
	// MaxRunning is the limit of each of these keys.
	MaxRunning int `json:"max_running"`
}

// KeyRate limits the rate of each key that matches Pattern; see KeyWeight. With the zero Rate,
// these keys have no limit.
type KeyRate struct {
	Pattern string `json:"pattern"`
	// Rate is the limit of each of these keys.
	Rate Rate `json:"rate"`
}
