package measure

import "time"

// CallOutcome is how a call has ended for its caller.
type CallOutcome uint8

// The outcomes of calls. Other balancers get counts that are indexed by them, so add new ones at the end.
const (
	CallSucceeded  CallOutcome = iota
	CallRejected               // its handler has failed it on purpose, for example with a reason of its own
	CallFailed                 // an error, or the loss of its worker
	CallTimedOut               // its timeout has passed, or that of its last attempt
	CallNotStarted             // it has waited for its function's max-wait
	CallRefused                // the balancer has not accepted it
	CallerLeft                 // before its timeout
	CallCancelled              // the balancer has ended it for another reason

	// CallOutcomes is the number of outcomes.
	CallOutcomes
	// CallRetried is no outcome. It stands for a failed attempt after which the call goes on.
	CallRetried = CallOutcomes
)

var outcomeNames = [...]string{
	"succeeded", "rejected", "failed", "timed_out", "not_started", "refused", "caller_left", "cancelled", "retried",
}

// String returns the outcome's name in metrics.
func (o CallOutcome) String() string { return outcomeNames[o] }

// CallRates counts the calls of the last minute by outcome, in steps of ten seconds. Unlike separate Rates, all
// outcomes cover the same time, so their shares are right.
type CallRates struct {
	since time.Time // of the first call
	step  int64     // the step that buckets[step%rateSteps] counts

	buckets [rateSteps][CallOutcomes]int32
}

// Add counts a call.
func (r *CallRates) Add(now time.Time, o CallOutcome) {
	if r.since.IsZero() {
		r.since = now
	}
	advance(&r.buckets, &r.step, now)
	r.buckets[r.step%rateSteps][o]++
}

// PerSecond returns the mean rates of the last 60 to 70 seconds, or since the first call if that is less.
func (r *CallRates) PerSecond(now time.Time) (rates [CallOutcomes]float64) {
	if r.since.IsZero() {
		return rates
	}
	advance(&r.buckets, &r.step, now)
	for _, bucket := range r.buckets {
		for o, n := range bucket {
			rates[o] += float64(n)
		}
	}
	seconds := rateWindow(now, r.since).Seconds()
	for o := range rates {
		rates[o] /= seconds
	}
	return rates
}
