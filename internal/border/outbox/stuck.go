package outbox

import (
	"errors"
	"slices"
	"time"

	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
)

// This file detects a relay that is stuck without an error. Either its round (one transaction that reads rows and sends
// them on) does not end, or each round leaves the rows in the outbox because the balancer's store fails.

const (
	// longRound is how long one transaction of the relay may run before the relay counts as stuck.
	longRound = 10 * time.Second
	// longOutage is how long the balancer's store may keep failing before the relay counts as stuck.
	longOutage = 5 * time.Second
)

var errLongRound = errors.New("the relay has waited for the database or the balancer for over " + longRound.String())

// storeOutage measures how long the balancer's store has been failing, as the relay sees it. An outage is a series of
// enqueue requests that fail because of the store, without storing any task. The balancer may also postpone a request,
// because a limit is reached or a task waits for another balancer. A postponed request says nothing about the store, so
// it neither extends nor ends an outage.
type storeOutage struct {
	began, seen time.Time // when the outage's first failed request began, and when its latest one ended
	last        delayReason
}

// note records the results of one enqueue request, which was sent at the given time. A stored task ends the outage. A
// failure of the store begins an outage, or extends it.
func (o *storeOutage) note(sent time.Time, results []*pb.Enqueued) {
	if slices.ContainsFunc(results, isStored) {
		*o = storeOutage{}
		return
	}
	i := slices.IndexFunc(results, blamesStore)
	if i < 0 {
		return
	}
	if sent.After(o.last.until) {
		o.began = sent
	}
	o.seen, o.last = time.Now(), newDelayReason(results[i].GetError().GetMessage(), usualDelay)
}

// err returns an error if the outage has lasted for longOutage and is not over, or else nil.
func (o *storeOutage) err() error {
	if o.seen.Sub(o.began) < longOutage || time.Now().After(o.last.until) {
		return nil
	}
	return errors.New("the balancer can't store the tasks: " + o.last.text)
}

func isStored(result *pb.Enqueued) bool { return result.GetError() == nil && !result.GetSendApart() }

func blamesStore(result *pb.Enqueued) bool {
	e := result.GetError()
	return e.GetReason() == string(reason.StoreUnavailable) || codes.Code(e.GetCode()) == codes.DeadlineExceeded
}
