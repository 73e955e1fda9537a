package admin

import (
	"context"
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/convert"
)

// FunctionLimits limit the tasks of one function, in total and for each key (see
// client.Task.Key). The zero value of a field is no limit.
type FunctionLimits struct {
	// MaxRunning is how many attempts may run at a time, at most 1,000,000. Rate is how often
	// one may begin.
	MaxRunning int  `json:"max_running"`
	Rate       Rate `json:"rate"`
	// KeyMaxRunning and KeyRate are the same for each key of each principal. Tasks without a
	// key count as one more key.
	KeyMaxRunning int  `json:"key_max_running"`
	KeyRate       Rate `json:"key_rate"`
	// KeyWeights gives some keys more turns. It has at most 100 entries. Other keys have the weight 1.
	KeyWeights []KeyWeight `json:"key_weights"`
	// OnLimit is what happens to a new task that can't run at once. Default: Wait.
	OnLimit OnLimit `json:"on_limit"`
	// Admit selects the new tasks that the balancer accepts. Default: AdmitAll.
	Admit Admit `json:"admit"`
	// Scope is where the limits hold: by default at each balancer. In a cluster, KeepLatest needs a scope.
	Scope Scope `json:"scope"`
	// KeyOrder is the order in which the tasks of one key run. KeyOrder and KeyDebounce imply ScopeCluster. They
	// exclude each other, KeepLatest and KeepFirst. With either, one task of a key runs at a time.
	KeyOrder KeyOrder `json:"key_order"`
	// KeyDebounce (1 ms to 24 h) delays each new task, which cancels the tasks of its key that
	// have never started, with the reason SUPERSEDED. Constant traffic postpones the run of a key
	// by at most KeyDebounceMax.
	KeyDebounce time.Duration `json:"key_debounce"`
	// KeyMaxRunningFor and KeyRateFor replace KeyMaxRunning and KeyRate for some keys. Each has at
	// most 100 entries.
	KeyMaxRunningFor []KeyMaxRunning `json:"key_max_running_for"`
	KeyRateFor       []KeyRate       `json:"key_rate_for"`
	// DefaultMaxAttempts, DefaultAttemptTimeout and DefaultRetention apply to new tasks that name no
	// MaxAttempts, AttemptTimeout or Retention. 0: the balancer's default.
	DefaultMaxAttempts    int           `json:"default_max_attempts,omitzero"`
	DefaultAttemptTimeout time.Duration `json:"default_attempt_timeout,omitzero"`
	DefaultRetention      time.Duration `json:"default_retention,omitzero"`
	// KeyDebounceMax is from KeyDebounce to 240 h. 0: ten times KeyDebounce.
	KeyDebounceMax time.Duration `json:"key_debounce_max,omitzero"`
	// Balance chooses the worker for a task, once the limits above have let it start. Default: RoundRobin.
	Balance Balance `json:"balance,omitzero"`
	// MaxWait (1 ms to 24 h) ends a submitted task that has waited for so long without an attempt. Its
	// error has the reason TASK_EXPIRED and a RetryAfter. Enqueued tasks wait on.
	MaxWait time.Duration `json:"max_wait,omitzero"`

	// Replace lets SetFunctionLimits remove the limits whose fields are zero. It is set in the result of
	// Admin.FunctionLimits, which has all limits of its function.
	Replace bool `json:"-"`
}

// Rate allows Count attempts (1 to 1,000,000) in each Per (1 ms to 24 h), evenly spaced.
type Rate struct {
	// Count is how many attempts may begin in each Per.
	Count int           `json:"count"`
	Per   time.Duration `json:"per"`
	// Burst is how many attempts may begin at once after a pause, at most 1,000,000. 0: one
	// more than the rate allows in 100 ms.
	Burst int `json:"burst"`
}

// KeyWeight gives keys Weight turns (1 to 1000) for each turn of a key with the weight 1.
type KeyWeight struct {
	// Pattern is a key, or the beginning of keys followed by *. A key's own entry counts, or
	// else the longest pattern that matches.
	Pattern string `json:"pattern"`
	// Weight is the number of turns.
	Weight int `json:"weight"`
}

// OnLimit is what happens to a new task that can't run at once.
type OnLimit int32

const (
	// Wait queues the task.
	Wait OnLimit = iota
	// Refuse rejects the task with the reason RATE_LIMITED if a limit would make it wait.
	Refuse
	// KeepLatest queues the task, and cancels the older queued tasks of its key with the
	// reason SUPERSEDED.
	KeepLatest
	_
	// KeepFirst drops the task while its key has an unfinished one. The caller gets the ID or the
	// outcome of that one. It implies ScopeCluster, and excludes KeyOrder and KeyDebounce.
	KeepFirst
)

// MarshalText returns the API's name of the value, such as KEEP_LATEST.
func (o OnLimit) MarshalText() ([]byte, error) {
	return []byte(strings.TrimPrefix(pb.OnLimit(o).String(), "ON_LIMIT_")), nil
}

// UnmarshalText is the reverse of MarshalText.
func (o *OnLimit) UnmarshalText(text []byte) error {
	return parseEnum(o, pb.OnLimit_value, "ON_LIMIT_"+string(text))
}

// Admit selects the new tasks that the balancer accepts.
type Admit int32

const (
	// AdmitAll accepts tasks however long they will wait.
	AdmitAll Admit = iota
	// WouldMeetDeadline rejects a task with the reason WOULD_MISS_DEADLINE if it is predicted
	// to wait for so long that it can't finish within its time limit.
	WouldMeetDeadline
)

// MarshalText returns the API's name of the value, such as WOULD_MEET_DEADLINE.
func (a Admit) MarshalText() ([]byte, error) {
	return []byte(strings.TrimPrefix(pb.Admit(a).String(), "ADMIT_")), nil
}

// UnmarshalText is the reverse of MarshalText.
func (a *Admit) UnmarshalText(text []byte) error {
	return parseEnum(a, pb.Admit_value, "ADMIT_"+string(text))
}

func parseEnum[T ~int32](to *T, values map[string]int32, name string) error {
	v, known := values[name]
	if !known {
		return fmt.Errorf("the API has no value %q", name)
	}
	*to = T(v)
	return nil
}

// FunctionLimits returns the limits of a function; they are zero if it has none. inFile
// reports that they come from the balancer's file of --functions.
func (a *Admin) FunctionLimits(ctx context.Context, function string) (l FunctionLimits, inFile bool, err error) {
	resp := &pb.GetFunctionLimitsResponse{}
	err = a.client.Invoke(ctx, pb.AdminService_GetFunctionLimits_FullMethodName, &pb.GetFunctionLimitsRequest{Function: function}, resp)
	l = functionLimitsOf(resp.GetLimits())
	l.Replace = err == nil
	return l, resp.GetInFile(), err
}

// SetFunctionLimits makes l the only limits of a function. If the function has a limit whose field in l is zero, the
// call changes nothing and fails with the reason LIMITS_NOT_NAMED, unless l.Replace is set. To change some limits and
// keep the others, call UpdateFunctionLimits, which also describes the other errors.
func (a *Admin) SetFunctionLimits(ctx context.Context, function string, l FunctionLimits) error {
	to := l.wire()
	if l.Replace {
		to.Balance, to.MaxWait = l.Balance.wire(), durationpb.New(l.MaxWait) // absent, they would be kept
		req := &pb.SetFunctionLimitsRequest{Function: function, Limits: to}
		return a.client.Invoke(ctx, pb.AdminService_SetFunctionLimits_FullMethodName, req, &pb.SetFunctionLimitsResponse{})
	}
	req := &pb.UpdateFunctionLimitsRequest{Function: function, Limits: to, RefuseUnnamed: true}
	for field := range to.ProtoReflect().Range { // so that a rate keeps no old burst
		req.Remove = append(req.Remove, string(field.Name()))
	}
	return a.updateLimits(ctx, req)
}

// wire converts the fields that are not zero.
func (l *FunctionLimits) wire() *pb.FunctionLimits {
	to := &pb.FunctionLimits{
		MaxRunning: convert.Int32(l.MaxRunning), Rate: l.Rate.wire(), KeyMaxRunning: convert.Int32(l.KeyMaxRunning), KeyRate: l.KeyRate.wire(),
		OnLimit: pb.OnLimit(l.OnLimit), Admit: pb.Admit(l.Admit), Scope: pb.Scope(l.Scope), KeyOrder: pb.KeyOrder(l.KeyOrder),
		DefaultMaxAttempts: convert.Int32(l.DefaultMaxAttempts), DefaultAttemptTimeout: convert.Duration(l.DefaultAttemptTimeout), DefaultRetention: convert.Duration(l.DefaultRetention),
		Balance: pb.Balance(l.Balance), MaxWait: convert.Duration(l.MaxWait),
	}
	if l.KeyDebounce != 0 {
		to.KeyDebounce = durationpb.New(l.KeyDebounce)
	}
	if l.KeyDebounceMax != 0 {
		to.KeyDebounceMax = durationpb.New(l.KeyDebounceMax)
	}
	for _, m := range l.KeyMaxRunningFor {
		to.KeyMaxRunningFor = append(to.KeyMaxRunningFor, &pb.KeyMaxRunning{Pattern: m.Pattern, MaxRunning: convert.Int32(m.MaxRunning)})
	}
	for _, r := range l.KeyRateFor {
		to.KeyRateFor = append(to.KeyRateFor, &pb.KeyRate{Pattern: r.Pattern, Rate: r.Rate.wire()})
	}
	for _, w := range l.KeyWeights {
		to.KeyWeights = append(to.KeyWeights, &pb.KeyWeight{Pattern: w.Pattern, Weight: convert.Int32(w.Weight)})
	}
	return to
}

// Key is a key that is in use: it has queued or running tasks, or its rate has not yet earned
// the whole burst again.
type Key struct {
	// Key is empty for the tasks without a key.
	Key string `json:"key"`
	// Owner is the principal; empty if callers are not identified.
	Owner  string `json:"owner"`
	Queued int64  `json:"queued"`
	// Running counts the attempts that count against FunctionLimits.KeyMaxRunning.
	Running int64 `json:"running"`
	Weight  int   `json:"weight"`
	// Limited is true if a limit of the key allows no further attempt now.
	Limited bool `json:"limited"`
	// NextToken is how long it takes until the key's rate allows another attempt.
	NextToken time.Duration `json:"next_token_in"`
	// OldestAge is how long the oldest queued task has waited; 0 if none is queued.
	OldestAge time.Duration `json:"oldest_age"`
	// Behind counts the tasks that wait behind the first one of the key; see
	// FunctionLimits.KeyOrder.
	Behind int64 `json:"behind"`
}

// Keys returns the keys of a function that begin with prefix, which may be empty: the n keys
// with the most queued and running tasks, in that order. n is 1 to 1000; 0: 100. total is how
// many such keys are in use.
func (a *Admin) Keys(ctx context.Context, function string, n int, prefix string) (keys []Key, total int64, err error) {
	req, resp := &pb.ListKeysRequest{Function: function, KeyPrefix: prefix, PageSize: convert.Int32(n), Cluster: a.cluster}, &pb.ListKeysResponse{}
	err = a.client.Invoke(ctx, pb.AdminService_ListKeys_FullMethodName, req, resp)
	a.covered.add(resp.GetCoverage())
	for _, k := range resp.GetKeys() {
		keys = append(keys, Key{
			Key: k.GetKey(), Owner: k.GetOwner(), Queued: k.GetQueued(), Running: k.GetRunning(), Weight: int(k.GetWeight()),
			Limited: k.GetLimited(), NextToken: k.GetNextTokenIn().AsDuration(), OldestAge: k.GetOldestAge().AsDuration(), Behind: k.GetBehind(),
		})
	}
	return keys, resp.GetTotal(), err
}

func (r Rate) wire() *pb.Rate {
	if r == (Rate{}) {
		return nil
	}
	return &pb.Rate{Count: convert.Int32(r.Count), Per: durationpb.New(r.Per), Burst: convert.Int32(r.Burst)}
}

func rateOf(r *pb.Rate) Rate {
	return Rate{Count: int(r.GetCount()), Per: r.GetPer().AsDuration(), Burst: int(r.GetBurst())}
}

func functionLimitsOf(l *pb.FunctionLimits) FunctionLimits {
	to := FunctionLimits{
		MaxRunning: int(l.GetMaxRunning()), Rate: rateOf(l.GetRate()), KeyMaxRunning: int(l.GetKeyMaxRunning()), KeyRate: rateOf(l.GetKeyRate()),
		OnLimit: OnLimit(l.GetOnLimit()), Admit: Admit(l.GetAdmit()),
		Scope: Scope(l.GetScope()), KeyOrder: KeyOrder(l.GetKeyOrder()), KeyDebounce: l.GetKeyDebounce().AsDuration(),
		KeyDebounceMax:     l.GetKeyDebounceMax().AsDuration(),
		DefaultMaxAttempts: int(l.GetDefaultMaxAttempts()), DefaultAttemptTimeout: l.GetDefaultAttemptTimeout().AsDuration(), DefaultRetention: l.GetDefaultRetention().AsDuration(),
		Balance: balanceOf(l.GetBalance()), MaxWait: l.GetMaxWait().AsDuration(),
	}
	for _, m := range l.GetKeyMaxRunningFor() {
		to.KeyMaxRunningFor = append(to.KeyMaxRunningFor, KeyMaxRunning{Pattern: m.GetPattern(), MaxRunning: int(m.GetMaxRunning())})
	}
	for _, r := range l.GetKeyRateFor() {
		to.KeyRateFor = append(to.KeyRateFor, KeyRate{Pattern: r.GetPattern(), Rate: rateOf(r.GetRate())})
	}
	for _, w := range l.GetKeyWeights() {
		to.KeyWeights = append(to.KeyWeights, KeyWeight{Pattern: w.GetPattern(), Weight: int(w.GetWeight())})
	}
	return to
}
